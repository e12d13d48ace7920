package doctorcmd

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/goredis"
)

// appendPermissionScript returns 1 if the user may APPEND to a key. APPEND itself has no form that writes nothing.
const appendPermissionScript = "return redis.acl_check_cmd('append', KEYS[1], '') and 1 or 0"

// probeWitnessPermissions finds out whether the user may run the further commands that the witness guard needs.
func (n *nodeReport) probeWitnessPermissions(ctx context.Context, client *redis.Client) {
	key := n.space.Qualify(keyspace.Witness)
	pipe := client.Pipeline()
	encoding := pipe.ObjectEncoding(ctx, key)
	mayAppend := pipe.Eval(ctx, appendPermissionScript, []string{key})
	_, _ = goredis.ExecPipeline(ctx, pipe) // Each command keeps its own error.

	if redis.HasErrorPrefix(encoding.Err(), "NOPERM") {
		n.missingWitnessPermissions = append(n.missingWitnessPermissions, "+object|encoding")
	}
	if mayAppend.Val() == int64(0) {
		n.missingWitnessPermissions = append(n.missingWitnessPermissions, "+append")
	}
}

// checkWitness adds a note on what the witness guard does not promise.
func (r *fleetReport) checkWitness(n *nodeReport) {
	if n.usesWitness() {
		r.addFinding(note, n, "the node uses the witness guard, a variant of the restart guard that depends on "+
			"how Redis encodes strings. Test a failover once, and verify that the node is quarantined afterwards")
	}
}
