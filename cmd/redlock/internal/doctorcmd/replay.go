package doctorcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis"
)

// This file checks for a server bug. Affected versions replay the MULTI blocks of their append-only file (AOF) with the
// permissions of the default user, and skip each command that this user may not run. A script that writes more than
// once is stored as such a block, so the server restarts without its locks and token counters.

// firstFixedValkeyPatch maps each release line of Valkey that had the bug to the patch release that fixed it.
var firstFixedValkeyPatch = map[[2]int]int{{7, 2}: 15, {8, 0}: 11, {8, 1}: 10, {9, 0}: 6, {9, 1}: 2}

// replaysAsDefaultUser reports whether the server has an AOF and a version with the bug. The sources for the versions
// are in docs/internals/servers.md.
func (n *nodeReport) replaysAsDefaultUser() bool {
	if n.Persistence.AOF == nil || !*n.Persistence.AOF {
		return false
	}
	var major, minor, patch int
	_, err := fmt.Sscanf(n.Version, "%d.%d.%d", &major, &minor, &patch)
	switch {
	case err != nil:
		return false
	case n.Server == "Valkey":
		return patch < firstFixedValkeyPatch[[2]int{major, minor}]
	default:
		return major >= 7 && slices.Compare([]int{major, minor, patch}, []int{8, 4, 4}) < 0
	}
}

// ownDryRunScript does the work of ACL DRYRUN for the caller's own user. Unlike that command, it needs no administrative
// permission, which a managed service may withhold.
const ownDryRunScript = "return redis.acl_check_cmd(unpack(ARGV)) and 'OK' or 'denied'"

// probeReplay finds out whether the server would skip any of the library's writes when it loads its AOF.
func (n *nodeReport) probeReplay(ctx context.Context, client *redis.Client, lockKey, libraryKey string) {
	if !n.replaysAsDefaultUser() {
		return
	}
	// These are the commands as the AOF stores them. The server turns PEXPIRE into PEXPIREAT, may log the expiry of a
	// key as UNLINK, and since 7.2 puts SELECT inside the block.
	commands := [][]any{{"select", n.db}, {"zadd", libraryKey, 1, "0"}, {"zrem", libraryKey, "0"}}
	for _, key := range []string{lockKey, libraryKey} {
		writes := [][]any{{"set", key, ""}, {"pexpireat", key, 1}, {"del", key}, {"unlink", key}}
		commands = append(commands, writes...)
	}
	dryRun := []any{"acl", "dryrun", "default"}
	if n.User == "default" {
		dryRun = []any{"eval", ownDryRunScript, 0}
	}
	pipe := client.Pipeline()
	var replies []*redis.Cmd
	for _, command := range commands {
		replies = append(replies, pipe.Do(ctx, slices.Concat(dryRun, command)...))
	}
	_, _ = goredis.ExecPipeline(ctx, pipe) // Each command keeps its own error.
	for _, reply := range replies {
		switch {
		case redis.HasErrorPrefix(reply.Err(), "NOPERM"):
			n.mayNotDryRun = true
		case reply.Err() != nil:
			n.replayProbeErr = reply.Err()
		case reply.Val() != "OK":
			n.replaySkipsWrites = true
		}
	}
}

// checkReplay reports a server that would lose its locks in a restart despite its AOF, or that could not be checked.
func (r *fleetReport) checkReplay(n *nodeReport) {
	const (
		bug = "this server version skips writes that the default user may not run when it loads the append-only file"
		see = "See docs/servers.md#the-default-user"
	)
	switch {
	case n.replaySkipsWrites && n.User == "default":
		r.addFinding(problem, n, "a restart would lose writes, so a lock can have two holders: %s. Grant that user "+
			"+pexpireat +unlink +select in the server's ACL or configuration file. %s", bug, see)
	case n.replaySkipsWrites:
		r.addFinding(problem, n, "a restart would lose locks and fencing token counters, so a lock can have two "+
			`holders: %s. If no client uses the default user, put "user default off ~* +@all" in the server's ACL or `+
			"configuration file. Otherwise, add your lock user's key patterns and +select +set +pexpireat +del +unlink "+
			"+zadd +zrem to the default user there. %s", bug, see)
	case n.mayNotDryRun:
		r.addFinding(warning, n, "cannot check whether locks survive a restart: %s. If that user is restricted, a "+
			"lock can have two holders. To check, run doctor as an administrator, or run ACL SETUSER %s +acl|dryrun. %s",
			bug, n.User, see)
	case n.replayProbeErr != nil:
		// This is only a note, because no permission would help on a service that does not offer the check.
		r.addFinding(note, n, "cannot check whether locks survive a restart (%v): %s. %s", n.replayProbeErr, bug, see)
	}
}
