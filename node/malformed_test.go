package node_test

import (
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// A refused AcquireAll reports the 1-based position of the held key. An out-of-range position makes the vote Unknown.
func TestAcquireAllRefusalMustIdentifyRequestedKey(t *testing.T) {
	request := protocol.Request{Op: protocol.OpAcquireAll, All: []protocol.Entry{{Key: "a"}, {Key: "b"}}}
	for position, wantKey := range map[int64]string{-1: "", 0: "", 1: "a", 2: "b", 3: ""} {
		wantVote := quorum.Refused
		if wantKey == "" {
			wantVote = quorum.Unknown
		}
		result := node.Result{Value: []any{int64(1000), "holder", position}}
		reply := node.ParseReply(request, result, protocol.Rules{})
		if reply.Vote != wantVote || reply.Key != wantKey {
			t.Errorf("position %d: %v for %q, want %v for %q", position, reply.Vote, reply.Key, wantVote, wantKey)
		}
	}
}

// A key that only resembles a semaphore slot's key is an ordinary lock, with its own queue and token counter.
func TestKeysThatOnlyResembleASlot(t *testing.T) {
	for _, key := range []string{"{x}:permit:", "{x}:permit", "{x}:permit:1a", "{x}:1", "x:permit:1"} {
		if _, _, isSlot := keyspace.ParseSlot(key); isSlot {
			t.Errorf("ParseSlot accepted %q", key)
		}
		if family := keyspace.Family(key); family != key {
			t.Errorf("Family(%q) = %q, want the key itself", key, family)
		}
	}
}
