package protocol

import (
	"io"
	"testing"

	"github.com/quorumlock/redlock/quorum"
)

func TestAReplyWithoutAVoteKeepsItsError(t *testing.T) {
	reply := Reply{Err: io.EOF}
	ReplaceIfVoteless(&reply)
	if reply.Vote != quorum.Unknown || reply.Err != io.EOF {
		t.Errorf("the vote is %v with the error %v, want unknown with EOF", reply.Vote, reply.Err)
	}
}
