package doctorcmd

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// appendPermissionScript returns 1 if the user may APPEND to a key. APPEND itself has no form that writes nothing.
const appendPermissionScript = "return redis.acl_check_cmd('append', KEYS[1], '') and 1 or 0"

// probeWitness reads the witness, which stands in for the server's identity where scripts may not call INFO. As
// in witness.lua, the witness counts only while its encoding is raw.
func (n *nodeReport) probeWitness(ctx context.Context, client *redis.Client) {
	key := n.space.Qualify(keyspace.Witness)
	pipe := client.Pipeline()
	number := pipe.Get(ctx, key)
	encoding := pipe.ObjectEncoding(ctx, key)
	mayAppend := pipe.Eval(ctx, appendPermissionScript, []string{key})
	_, _ = pipe.Exec(ctx) // Each command keeps its own error.

	if redis.HasErrorPrefix(encoding.Err(), "NOPERM") {
		n.missingWitnessPermissions = append(n.missingWitnessPermissions, "+object|encoding")
	}
	if mayAppend.Val() == int64(0) {
		n.missingWitnessPermissions = append(n.missingWitnessPermissions, "+append")
	}
	if n.Epoch != nil {
		n.Epoch.Current = encoding.Val() == "raw" && number.Val() == n.Epoch.identity
		// Scripts that may not call INFO take the count of evictions for 0.
		n.Epoch.mayHaveEvictedSinceEpoch = n.mayHaveEvictedSince(n.Epoch.evictionRecord, 0)
	}
}

// checkWitness adds a note on what the witness guard does not promise.
func (r *fleetReport) checkWitness(n *nodeReport) {
	if n.usesWitness() {
		r.addFinding(note, n, "uses the witness guard, which rests on how Redis encodes strings: "+
			"try a failover once, and see that the node is in quarantine afterwards")
	}
}
