package broadcast_test

import (
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// closedRedisNode returns a node that replies at once, and never connects.
func closedRedisNode(t *testing.T) *node.Redis {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	t.Cleanup(func() { _ = client.Close() })
	n := node.New(client, node.Options{})
	n.Close()
	return n
}

// usersNode hides the type of a node.
type usersNode struct{ node.Node }

func TestRedisNodesNeedNoClosureForTheirReplies(t *testing.T) {
	allocations := func(n node.Node) float64 {
		group := newGroup()
		group.Nodes = slices.Repeat([]node.Node{n}, 9)
		return testing.AllocsPerRun(200, func() { group.NewGather(node.Request{}).Send() })
	}
	n := closedRedisNode(t)
	// The saving is one allocation for each node, or half of that with the race detector, whose pools drop items.
	if own, users := allocations(n), allocations(usersNode{n}); own > users-2 {
		t.Errorf("a broadcast makes %v allocations with Redis nodes, and %v with those of a user", own, users)
	}
}

// manualNode leaves the reply to the test.
type manualNode struct{ reply func(node.Reply) }

func (*manualNode) Addr() string { return "manual" }

func (n *manualNode) Send(_ node.Request, done func(node.Reply)) { n.reply = done }

func TestSecondReplyOfAUsersNodeReachesNoOtherBroadcast(t *testing.T) {
	n := new(manualNode)
	group := newGroup()
	group.Nodes = []node.Node{n}
	grant := node.Reply{Vote: quorum.Granted, Sent: true}

	ignore := broadcast.ReplyHandlerFunc(func(int, node.Reply) {})
	group.NewGather(node.Request{}).SendWith(broadcast.Delivery{Handler: ignore})
	replyToFirst := n.reply
	replyToFirst(grant)

	second := group.NewGather(node.Request{})
	second.Send()
	replyToFirst(grant)
	if outcome := second.Outcome(); outcome != quorum.Undecided {
		t.Errorf("the second broadcast is %v without a reply of its own", outcome)
	}
}
