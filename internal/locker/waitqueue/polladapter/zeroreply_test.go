package polladapter

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// zeroListener rejects polls, and answers all else with the zero Reply.
type zeroListener struct{ node.Listener }

func (zeroListener) Send(req protocol.Request, done func(protocol.Reply)) {
	done(protocol.Reply{Permanent: req.Op == protocol.OpPoll})
}

func TestZeroReplyMakesNoPollSucceed(t *testing.T) {
	for _, lacksPoll := range []bool{false, true} {
		a := &adapter{Listener: zeroListener{}}
		a.lacksPoll.Store(lacksPoll)
		var vote quorum.Vote
		a.Send(protocol.Poll{Key: "k"}.Request(), func(reply protocol.Reply) { vote = reply.Vote })
		if vote != quorum.Unknown || a.lacksPoll.Load() != lacksPoll {
			t.Errorf("the vote is %v, and lacksPoll has gone from %t to %t", vote, lacksPoll, a.lacksPoll.Load())
		}
	}
}
