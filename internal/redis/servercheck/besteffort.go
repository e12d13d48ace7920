package servercheck

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// publishProbe returns "table" if the user may not publish on a channel. It is a script, because a proxy may close the
// connection on a PUBLISH.
const publishProbe = "return type(redis.pcall('PUBLISH', ARGV[1], ''))"

// DescribeForBestEffort is [Describe] for a client that needs nothing but scripts with one key. It finds out where
// the keys are, and uses INFO only if that is allowed. The result reports no eviction policy and lacks no command.
func DescribeForBestEffort(ctx context.Context, conn driver.Conn, namespace keyspace.Namespace) (Description, error) {
	commands := append(placementProbes(namespace),
		[]any{"info", "server"},
		[]any{"info", "replication"},
		[]any{"eval", publishProbe, 0, namespace.Qualify(keyspace.Channel("probe"))})
	results, err := queryEach(ctx, conn, commands)
	if err != nil {
		return Description{}, err
	}
	for i, command := range commands {
		// Best effort also takes a proxy that answers each INFO with its section "server".
		if command[1] != "replication" && IsStray(command, results[i]) {
			return Description{}, nodeerror.ErrStrayReply
		}
	}
	serverInfo := fmt.Sprint(results[2].Value)
	replicationInfo := fmt.Sprint(results[3].Value)
	if isSentinel(serverInfo) {
		return Description{}, errServerIsSentinel
	}
	placement, err := placementOf(results[0], results[1])
	if err != nil {
		return Description{}, explainRefusedScript(err)
	}
	d := Description{IsMaster: true, Placement: placement}
	if placement == keyspace.ByProxy {
		return d, nil // A proxy may pass INFO on to any of its servers.
	}
	d.RunID = InfoField(serverInfo, "run_id")
	d.IsMaster = InfoField(replicationInfo, "slave_read_only") != "1"
	d.RefusesMessages = results[4].Value == "table"
	d.replicationInfo = replicationInfo
	d.InCluster = isInCluster(serverInfo)
	if d.InCluster {
		d.Placement = keyspace.ByHashTag // The user may lack the right to the keys of the probe.
	}
	return d, nil
}

// placementProbes returns two scripts that do nothing: one without keys, and one with keys of two hash slots.
func placementProbes(namespace keyspace.Namespace) [][]any {
	return [][]any{
		wire.EmptyScript(),
		wire.EmptyScript(namespace.Qualify(keyspace.Epoch), namespace.Qualify(keyspace.Counters)),
	}
}

// placementOf reads the results of the placementProbes. A proxy that spreads keys cannot choose a server for a script
// without keys, and refuses it. A cluster refuses keys of two hash slots. The error is that of a server which refuses
// scripts for another reason than their keys.
func placementOf(withoutKeys, withTwoKeys wire.Result) (keyspace.Placement, error) {
	switch err := withoutKeys.Err; {
	case withTwoKeys.Err != nil && strings.Contains(withTwoKeys.Err.Error(), "CROSSSLOT"):
		return keyspace.ByHashTag, nil
	case err == nil:
		return keyspace.OneServer, nil
	case nodeerror.IsSessionFault(err), nodeerror.IsBusy(err), isSameRefusal(err, withTwoKeys.Err):
		return keyspace.OneServer, err
	}
	return keyspace.ByProxy, nil
}

// isSameRefusal reports whether two commands have failed for one reason. Redis quotes the arguments of a command that it
// does not know, so those texts differ.
func isSameRefusal(first, second error) bool {
	return second != nil && (first.Error() == second.Error() || isScriptingDisabled(second))
}

// needsKeyInEachScript reports whether a server that has refused a script without keys runs others.
func needsKeyInEachScript(ctx context.Context, conn driver.Conn, namespace keyspace.Namespace) bool {
	results, err := queryEach(ctx, conn, placementProbes(namespace))
	if err != nil || results[0].Err == nil {
		return false
	}
	_, err = placementOf(results[0], results[1])
	return err == nil
}

// queryEach sends commands as one pipeline, and returns the result of each. It fails only if one has got no reply.
func queryEach(ctx context.Context, conn driver.Conn, commands [][]any) ([]wire.Result, error) {
	results := make([]wire.Result, len(commands))
	err := conn.Do(ctx, commands, results)
	for _, result := range results {
		if !wire.HasResult(result) {
			return nil, cmp.Or(result.Err, err, nodeerror.ErrNoReply)
		}
	}
	return results, nil
}
