package claim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Replies are written with one letter per node, or a dot for no reply yet:
//
//	G  granted
//	R  refused
//	E  refused by a node that has lost its data (empty)
//	S  sent, but timed out (with the error "silent")
//	Q  in quarantine
//	P  permission denied

// A lock with longTTL is copied back to nodes that lost their data.
//
// Replies, one per node: G = granted, R = refused, E = refused after data loss, S = timed out, "." = no reply yet.
func TestOutcomeOfARelease(t *testing.T) {
	for title, row := range map[string]struct {
		ttl time.Duration
		// A node is in quarantine if it answers the release with E.
		acquire, release string
		want             error
	}{
		"a majority confirms":                          {shortTTL, "GGG", "GG.", nil},
		"a majority lacks the value":                   {shortTTL, "GGG", "RR.", errs.ErrLost},
		"a majority fails":                             {shortTTL, "GGG", "SS.", errs.ErrNoQuorum},
		"a bare majority loses a node to a restart":    {shortTTL, "GGR", "GE.", nil},
		"a bare majority loses a key":                  {shortTTL, "GGR", "GR.", errs.ErrLost},
		"half of the nodes await the copy":             {longTTL, "GGGG", "GGEE", nil},
		"half await the copy, and one fails":           {longTTL, "GGGG", "GSEE", errs.ErrLost},
		"half lack a long lock, and one votes":         {longTTL, "GGGG", "GGER", errs.ErrLost},
		"half have lost a short lock":                  {shortTTL, "GGGG", "GGEE", errs.ErrLost},
		"a long lock on three nodes needs two":         {longTTL, "GGG", "GER", errs.ErrLost},
		"a node that lost its data never had the lock": {shortTTL, "GGS", "GRE", errs.ErrLost},
		"three nodes need not all answer":              {longTTL, "GGG", "EE.", errs.ErrLost},
	} {
		runWithNodes(t, title, len(row.acquire), func(f *fixture) {
			for i, letter := range row.release {
				f.nodes[i].isQuarantined = letter == 'E'
			}
			c := f.hold(row.ttl, row.acquire)
			c.Release(nil)
			f.answer(row.release)
			require.ErrorIs(f, c.AwaitRelease(f.Context()), row.want)
		})
	}
}

// ofOld and ofNew are the replies to the releases of the writer's value and of the new reader's value.
//
// Replies, one per node: G = granted, R = refused, S = timed out, "." = no reply yet.
func TestReleaseDuringADowngradeCountsEitherValue(t *testing.T) {
	for title, row := range map[string]struct {
		ofOld, ofNew string
		want         error
	}{
		"each value on one node":   {"GRR", "RGR", nil},
		"only the old one answers": {"GGS", "SSS", nil},
		"the old one may be left":  {"GSS", "RRR", errs.ErrNoQuorum},
		"a majority has none":      {"GRR", "RRR", errs.ErrLost},
		"the new one may be left":  {"GRR", "RSS", errs.ErrNoQuorum},
	} {
		runWithNodes(t, title, 3, func(f *fixture) {
			writer := f.holdOnAllNodes(shortTTL)
			downgrade := writer.NewDowngradeLocked(shortTTL, time.Now())
			downgrade.SendDowngrade()
			f.answer("SSS")
			writer.Release(nil)
			downgrade.Claims[0].Release(nil)
			result := startCall(func() error { return downgrade.Claims[0].AwaitRelease(f.Context()) })
			for i := range f.nodes {
				dots := strings.Repeat(".", i)
				f.answer(dots + row.ofOld[i:i+1])
				f.answer(dots + row.ofNew[i:i+1])
			}
			require.ErrorIs(f, <-result, row.want)
		})
	}
}

// Releasing a lock before its MinHold has elapsed leaves placeholder keys. If the lock turns out to be lost, they must
// be deleted before the release returns.
//
// Replies, one per node: G = granted, R = refused, "." = no reply yet.
func TestClaimWithAMinHoldIsGoneOnlyAfterItsPlaceholdersAreSettled(t *testing.T) {
	runWithNodes(t, "lost", 3, func(f *fixture) {
		c := f.holdOnAllNodes(shortTTL)
		minHold := claim.NewMinHoldLocked(time.Minute, c)
		c.Release(nil)
		go minHold.Settle()
		result := startCall(func() error { return c.AwaitRelease(f.Context()) })
		state := func() string { return fmt.Sprint(len(result), len(f.Tracked()), isClosed(c.Gone())) }
		f.answer("GRR")
		f.answer("GRR")
		require.Equal(f, "returned, tracked and gone before the placeholders are deleted", state(), "0 1 false")
		f.answer("GRR")
		require.Equal(f, "returned, tracked and gone afterwards", state(), "1 0 true")
	})
	runWithNodes(t, "kept", 3, func(f *fixture) {
		c := f.holdOnAllNodes(shortTTL)
		minHold := claim.NewMinHoldLocked(time.Second, c)
		c.Release(nil)
		go minHold.Settle()
		f.answer("GG.")
		require.NoError(f, c.AwaitRelease(f.Context()))
		require.Equal(f, "gone before the last reply", isClosed(c.Gone()), false)
		f.answer("..G")
		require.Equal(f, "gone after it", isClosed(c.Gone()), true)
	})
}

// A MinHold above the MaxTTL must be added to the nodes' lists of long locks. listing holds the replies to that
// request.
//
// Replies, one per node: G = granted, R = refused, S = timed out, Q = quarantined, P = permission denied.
func TestReleaseWaitsForTheListingOfALongMinHold(t *testing.T) {
	for title, row := range map[string]struct {
		release, listing string
		want             error
	}{
		"a majority lists it":              {"GGG", "GGS", nil},
		"a majority does not answer":       {"GGG", "GSS", errs.ErrNoQuorum},
		"one of a bare majority times out": {"GGR", "GSR", errs.ErrNoQuorum},
		"one node is in quarantine":        {"GGR", "GQR", nil},
		"the user lacks the permission":    {"GGG", "PPP", nil},
		"the only node does not answer":    {"G", "S", nil},
	} {
		runWithNodes(t, title, len(row.release), func(f *fixture) {
			c := f.holdOnAllNodes(shortTTL)
			minHold := claim.NewMinHoldLocked(longTTL, c)
			c.Release(nil)
			go minHold.Settle()
			result := startCall(func() error { return c.AwaitRelease(f.Context()) })
			f.answer(row.release)
			require.Equal(f, "results before the listing is decided", len(result), 0)
			f.answer(row.listing)
			require.ErrorIs(f, <-result, row.want)
			require.Equal(f, "gone", isClosed(c.Gone()), true)
		})
	}
}
