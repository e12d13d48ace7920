package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// In each test, a batch has one request for each of the keys a, list, taken and b, in that order.

// setKeysOfBatch gives a and b the values that the batch expects, and makes the other two keys unusable.
func (f *embeddedFixture) setKeysOfBatch() {
	f.do("SET", "a", "value-a", "EX", 600)
	f.do("RPUSH", "list", "x")
	f.do("SET", "taken", "other", "EX", 600)
	f.do("SET", "b", "value-b", "EX", 900)
}

// requireOnlyUsableKeysGranted checks that the unusable keys have failed only their own requests, and are unchanged.
func (f *embeddedFixture) requireOnlyUsableKeysGranted(replies []protocol.Reply) {
	f.Helper()
	for i, vote := range []quorum.Vote{quorum.Granted, quorum.Unknown, quorum.Refused, quorum.Granted} {
		require.Equal(f, fmt.Sprint("vote ", i), replies[i].Vote, vote)
	}
	require.ErrorContains(f, replies[1].Err, "WRONGTYPE")
	require.Equal(f, "length of the list", f.client.LLen(f.Context(), "list").Val(), 1)
	f.requireKey("taken", "other", 10*time.Minute)
}

func TestBatchOfExpiresGivesEachLockItsOwnPlaceholder(t *testing.T) {
	t.Parallel()
	runOnEmbeddedServer(t, "embedded", func(f *embeddedFixture) {
		f.setKeysOfBatch()
		var batch []protocol.Request
		for i, key := range []string{"a", "list", "taken", "b"} {
			ttl := time.Duration(i+1) * time.Second
			batch = append(batch, protocol.Expire{Key: key, Value: "value-" + key, Placeholder: "ended-" + key, PlaceholderTTL: ttl}.Request())
		}
		f.requireOnlyUsableKeysGranted(f.sendBatch(batch...))
		f.requireKey("a", "ended-a", time.Second)
		f.requireKey("b", "ended-b", 4*time.Second)
	})
}

func TestBatchOfResumesGivesEachLockItsOwnValueAndToken(t *testing.T) {
	t.Parallel()
	runOnEmbeddedServer(t, "embedded", func(f *embeddedFixture) {
		f.rules.Fencing = true
		f.setKeysOfBatch()
		var batch []protocol.Request
		for i, key := range []string{"a", "list", "taken", "b"} {
			token := uint64(time.Now().UnixMicro()) + uint64(i)
			resume := protocol.Resume{Key: key, Value: "new-" + key, OldValue: "value-" + key, TTL: time.Second, ProposedToken: token}
			batch = append(batch, resume.Request())
		}
		replies := f.sendBatch(batch...)
		f.requireOnlyUsableKeysGranted(replies)
		f.requireKey("a", "new-a", time.Second)
		f.requireKey("b", "new-b", time.Second)
		require.Equal(f, "token of a", replies[0].Token, batch[0].Token)
		require.Equal(f, "token of b", replies[3].Token, batch[3].Token)
	})
}

// The MaxTTL is one minute, and only a placeholder that outlasts it is listed.
func TestBatchOfPlaceholdersIsListedByTheTTLOfEach(t *testing.T) {
	t.Parallel()
	runOnEmbeddedServer(t, "embedded", func(f *embeddedFixture) {
		f.rules.Guard = true
		f.setKeysOfBatch()
		f.do("EXPIRE", "a", 30)
		listing := func(key string, ttl time.Duration) protocol.Request {
			return protocol.Extend{Key: key, Value: "value-" + key, TTL: ttl, Placeholder: true}.Request()
		}
		replies := f.sendBatch(listing("a", 30*time.Second), listing("list", time.Hour), listing("taken", time.Hour), listing("b", 15*time.Minute))
		f.requireOnlyUsableKeysGranted(replies)
		f.requireKey("a", "value-a", 30*time.Second)
		f.requireKey("b", "value-b", 15*time.Minute)
		listed := f.client.ZRange(f.Context(), "redlock:placeholders", 0, -1).Val()
		require.Equal(f, "listed placeholders", fmt.Sprint(listed), "[1:bvalue-b]")
	})
}
