package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// VerifyRead checks whether a subcommand may show what it has read from the given fleets through the Lockers of
// [Flags.OpenUnguarded], and returns an error if not. The parameter readErr is the error of that read.
// ErrNoQuorum is accepted, because the subcommand then shows the replies that did arrive and fails
// afterwards.
//
// The main check is that --nodes gives the layout that the other clients have. A majority of only some nodes says
// nothing about a lock, and with another number of groups or voters the lock is looked for on the wrong nodes.
// A Locker with the restart guard would notice that, but would also begin the quarantine of a restarted node. So
// VerifyRead itself reads each node's epoch, a record that includes the layout. As in redlock.New, the check fails
// if even one node has recorded another layout, because the other nodes may have lost their data.
//
// The check also fails if the URL of a standalone master leads to a cluster that has voters. The locks there have other
// keys, so they would look free.
func (f *Flags) VerifyRead(readErr error, fleets ...Fleet) error {
	if readErr != nil && !errors.Is(readErr, redlock.ErrNoQuorum) {
		return readErr
	}
	// Only group 0 has the same nodes for any number of groups. With a wrong number, the others may just look empty.
	if fleets[0][0].Layout.Group != 0 {
		fleets = slices.Concat(f.Fleets()[:1], fleets)
	}
	replies, err := f.ReadEpochs(slices.Concat(fleets...))
	if err != nil {
		return err
	}
	if readErr != nil {
		return nil
	}
	for repliesOfFleet := range slices.Chunk(replies, len(fleets[0])) {
		if err := checkEnoughAnswered(repliesOfFleet); err != nil {
			return err
		}
	}
	return nil
}

// ReadEpochs reads the epoch of each node, and changes nothing. It returns ErrConfig if a node shows that its other
// clients have another layout. The failure of a single node is in its reply.
func (f *Flags) ReadEpochs(nodes []Node) ([]EpochReply, error) {
	// The library gives a node two node timeouts to connect, since TLS takes several round trips.
	// Without --node-timeout, the two timeouts add up to DiagnosticTimeout.
	nodeTimeout := f.TimeoutOr(DiagnosticTimeout / 2)
	timeout := 2 * nodeTimeout
	replies := Ask(nodes, timeout, readEpoch)
	for _, reply := range replies {
		if reply.needsClusterURL {
			return nil, fmt.Errorf("%w: node %s: %s", redlock.ErrConfig, reply.Node.Name(), nodeerror.ClusterMemberAdvice)
		}
		if reply.hasEpoch && reply.recorded != reply.Node.Layout {
			return nil, reply.mismatchError()
		}
	}
	return replies, nil
}

// checkEnoughAnswered returns ErrNoQuorum if the nodes of a fleet that did not answer may hide a wrong layout.
func checkEnoughAnswered(replies []EpochReply) error {
	answered := 0
	anyEpoch := false
	anyUnresponsiveVoter := false
	var lastFailure error
	for _, reply := range replies {
		if reply.Err != nil {
			lastFailure = fmt.Errorf("node %s: %w", reply.Node.Name(), reply.Err)
			anyUnresponsiveVoter = anyUnresponsiveVoter || reply.Node.IsVoter()
			continue
		}
		answered++
		anyEpoch = anyEpoch || reply.hasEpoch
	}
	switch {
	case answered < quorum.Majority(len(replies)):
		return fmt.Errorf("%w: too few nodes could be read to verify that the node list is complete; %v",
			redlock.ErrNoQuorum, lastFailure)
	case anyUnresponsiveVoter && !anyEpoch:
		// Fleets with different numbers of voters may share only one hash slot, and that slot may be unresponsive.
		return fmt.Errorf("%w: the hash slots (voters) that responded appear to be unused: "+
			"other clients may use a different ?voters= value; %v",
			redlock.ErrNoQuorum, lastFailure)
	}
	return nil
}

// EpochReply is what the epoch of one node says about its fleet.
type EpochReply struct {
	Node Node
	// MaxTTL is 0 if the node has no epoch.
	MaxTTL time.Duration
	// hasEpoch is false if the node is new, has lost its data, or is used without the restart guard.
	hasEpoch bool
	// recorded is the layout in the node's epoch.
	recorded protocol.Layout
	// needsClusterURL is true if the node is listed as a standalone master, but its cluster has voters.
	needsClusterURL bool
	// Err is set if the node did not answer.
	Err error
}

// mismatchError returns the ErrConfig for a node that has recorded another layout than the flags give.
func (r EpochReply) mismatchError() error {
	n := r.Node
	if n.IsVoter() || n.Layout.Groups > 1 || r.recorded.Groups > 1 {
		return fmt.Errorf("%w: node %s: %s", redlock.ErrConfig, n.Name(), DescribeMismatch(r.recorded, n.Layout, n.Space))
	}
	return fmt.Errorf("%w: node %s: other clients list %s, but this command lists %d: "+
		"use the same list in --nodes or REDLOCK_NODES, including nodes that are down; "+
		"to change the number of nodes, %s",
		redlock.ErrConfig, n.Name(), display.Plural(r.recorded.N, "node"), n.Layout.N, nodeerror.LayoutChangeAdvice)
}

// DescribeMismatch says how the layout that a node has recorded differs from the one that is listed, and what to do.
func DescribeMismatch(recorded, listed protocol.Layout, space keyspace.NodeSpace) string {
	text := nodeerror.LayoutMismatch(recorded, listed, space).Error()
	return strings.TrimPrefix(text, nodeerror.ErrClientConfig.Error()+": ")
}

// readEpoch reads the epoch of one node.
func readEpoch(n Node, client redis.UniversalClient) EpochReply {
	text, err := client.Get(context.Background(), n.Space.Qualify(keyspace.Epoch)).Result()
	if err != nil && !errors.Is(err, redis.Nil) && !isEpochUnreadable(n, err) {
		return EpochReply{Node: n, Err: nodeerror.ForHashSlot(err)}
	}
	if !n.IsVoter() && !n.IsBestEffort() && isInClusterWithVoters(n, client) {
		return EpochReply{Node: n, needsClusterURL: true}
	}
	epoch, hasEpoch := protocol.ParseEpoch(text)
	recorded := protocol.Layout{N: epoch.N, Groups: epoch.Groups, Group: epoch.Group}
	return EpochReply{Node: n, MaxTTL: epoch.MaxTTL, hasEpoch: hasEpoch, recorded: recorded}
}

// isInClusterWithVoters reports whether a server is part of a Redis Cluster on which voters are in use. On any other
// cluster, the server may have the locks of a ClusterClient in redlock.New. An error counts as no.
func isInClusterWithVoters(n Node, client redis.UniversalClient) bool {
	ctx := context.Background()
	// The field is redis_mode on Redis, and server_mode on Valkey.
	if !strings.Contains(client.Info(ctx, "server").Val(), "_mode:cluster") {
		return false
	}
	voter := n.Address.Cluster(DiagnosticTimeout).NewSlotClient(commonVoterSlot())
	defer voter.Close()
	return voter.Exists(ctx, EpochKeyOfAnyVoters(n.Space.Namespace)).Val() == 1
}

// commonVoterSlot returns the hash slot that is a voter for any number of voters and groups.
func commonVoterSlot() int { return keyspace.VoterSlots(1, 0, 1)[0] }

// EpochKeyOfAnyVoters returns a key that exists on a cluster whose voters are in use in a namespace.
func EpochKeyOfAnyVoters(namespace keyspace.Namespace) string {
	space := keyspace.NodeSpace{Namespace: namespace, HashTag: keyspace.SlotTag(commonVoterSlot())}
	return space.Qualify(keyspace.Epoch)
}

// isEpochUnreadable reports whether an error means that a node's epoch key can never be read: the user lacks
// permission, the key holds other data, or it is on another server of a Redis Cluster. The restart guard cannot work on
// such a node, so these errors are treated like a missing key. A voter is redirected only while it migrates.
//
// With best effort any error counts, because the key may be on another server than the lock, and that one may be down.
func isEpochUnreadable(n Node, err error) bool {
	if n.IsBestEffort() {
		return true
	}
	if redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "ASK") {
		return !n.IsVoter()
	}
	return redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "WRONGTYPE")
}
