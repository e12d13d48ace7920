package claim_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Replies are written with one letter per node:
//
//	G  granted
//	R  refused
//	E  refused by a node that has lost its data (empty)
//	S  sent, but timed out (with the error "silent")
//
// assertSent lists the new requests of each node, with "|" between nodes and "-" for none.

// Replies, one per node: G = granted, R = refused, S = timed out.
func TestReleaseStoredCountsVotesLikeUnlock(t *testing.T) {
	for replies, want := range map[string]error{"GRS": nil, "GRR": errs.ErrLost, "GSS": errs.ErrNoQuorum} {
		runWithNodes(t, replies, 3, func(f *fixture) {
			result := startCall(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
			f.answer(replies)
			require.ErrorIs(f, <-result, want)
		})
	}
}

// A lock above the MaxTTL is copied back to nodes that lost their data, so their refusals do not prove that it is lost.
//
// Replies, one per node: G = granted, R = refused, E = refused after data loss.
func TestStoredValueMayBeALongLockThatAwaitsItsCopy(t *testing.T) {
	for replies, want := range map[string]error{"GGEE": errs.ErrNoQuorum, "GGRR": errs.ErrLost} {
		runWithNodes(t, replies, 4, func(f *fixture) {
			result := startCall(func() error {
				_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
				return err
			})
			f.answer(replies)
			require.ErrorIs(f, <-result, want)
		})
	}
}

func TestClosedLockerSendsNothingForAStoredValue(t *testing.T) {
	runWithNodes(t, "closed", 1, func(f *fixture) {
		detached := f.holdOnAllNodes(shortTTL)
		detached.Detach()
		close(f.closing)
		_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
		require.ErrorIs(f, err, errs.ErrClosed)
		require.ErrorIs(f, f.ReleaseStored(f.Context(), "x", "value"), errs.ErrClosed)
		detached.ReleaseDetached(f.Context())
		f.assertSent("-")
		require.Equal(f, "tracked", len(f.Tracked()), 0)
	})
	runWithNodes(t, "Close interrupts an extension", 1, func(f *fixture) {
		result := startCall(func() error {
			_, err := f.ExtendStored(f.Context(), "x", "value", time.Second)
			return err
		})
		close(f.closing)
		require.ErrorIs(f, <-result, errs.ErrClosed)
	})
}
