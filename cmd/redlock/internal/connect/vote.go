package connect

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Rules returns the settings by which the node decides whether it votes for a Locker with these flags. They lack the
// witness, because only the server can tell whether that is needed.
func (n Node) Rules() protocol.Rules {
	guard := n.Guard != address.GuardOff && !n.IsBestEffort()
	return protocol.Rules{
		Guard:     guard,
		N:         n.Layout.N,
		Groups:    n.Layout.Groups,
		Group:     n.Layout.Group,
		Namespace: string(n.Space.Namespace),
		HashTag:   n.Space.HashTag,
		Sentinel:  guard && n.Topology == address.Sentinel,
	}
}

// AskVote asks a node whether it votes for a client with these rules, and changes nothing there.
func AskVote(ctx context.Context, client redis.UniversalClient, rules protocol.Rules, eviction wire.EvictionState) (wire.VoteReport, error) {
	result, err := client.Do(ctx, wire.AskVote(&rules, eviction)...).Result()
	if err != nil {
		return wire.VoteReport{}, err
	}
	report, ok := wire.ParseVoteReport(result, &rules)
	if !ok {
		return wire.VoteReport{}, UnexpectedReply(result)
	}
	return report, nil
}

// UnexpectedReply returns the error for a result that the script which was sent cannot have returned.
func UnexpectedReply(result any) error {
	return fmt.Errorf("unexpected reply %v to a script: check whether a proxy is rewriting replies", result)
}
