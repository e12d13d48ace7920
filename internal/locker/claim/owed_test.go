package claim_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Replies are written with one letter per node, or a dot for no reply yet:
//
//	G  granted
//	R  refused
//	S  sent, but timed out (with the error "silent")
//	D  down, so the request was not sent
//	P  permission denied
//	W  wrong password, so the request was not sent
//
// assertSent lists the new requests of each node, with "|" between nodes and "-" for none.

// describeUnreleased formats the releases that a shutdown would report as unconfirmed.
func (f *fixture) describeUnreleased() string {
	var texts []string
	for _, u := range f.Unreleased() {
		text := fmt.Sprint(u.ErrByNode)
		if u.Permanent {
			text += " permanently"
		}
		texts = append(texts, text)
	}
	return strings.NewReplacer("<nil>", "-", nodeerror.ErrTimeout.Error(), "timeout").Replace(strings.Join(texts, ", "))
}

// startRepeatingOwed starts to repeat the owed releases.
func (f *fixture) startRepeatingOwed(ctx context.Context) <-chan error {
	f.takeSent()
	return startCall(func() error {
		f.RepeatReleases(ctx, f.Owed())
		return nil
	})
}

// A release is owed if a shutdown would have to repeat or report it. want lists the error of each node, with a dash for
// none, and is empty if nothing is owed. The reply S appears as "silent", and a missing reply as "timeout".
//
// Replies, one per node: G = granted, R = refused, S = sent but failed, D = down, P = permission denied, W = wrong
// password, "." = no reply yet.
func TestReleaseIsOwedUntilAMajorityIsWithoutTheValue(t *testing.T) {
	for title, row := range map[string]struct {
		ttl                    time.Duration
		acquire, release, want string
	}{
		"no reply yet":                         {shortTTL, "GGG", "G..", "[- timeout timeout]"},
		"a grant and a refusal":                {shortTTL, "GGG", "GR.", ""},
		"a failed minority":                    {shortTTL, "GGG", "SGG", ""},
		"a failed majority":                    {shortTTL, "GGG", "GSD", "[- silent down]"},
		"a failure and no reply":               {shortTTL, "GGG", "RS.", "[- silent timeout]"},
		"half of the nodes":                    {shortTTL, "GGGG", "GGSS", "[- - silent silent]"},
		"a node that never had the value":      {shortTTL, "GGR", "GS.", ""},
		"a node that was sent no release":      {shortTTL, "GGR", "SS.", "[silent silent -]"},
		"a node that may have got a copy":      {longTTL, "GGR", "GSS", "[- silent silent]"},
		"a majority rejects the release":       {shortTTL, "GGG", "PPS", "[denied denied silent] permanently"},
		"a minority rejects the release":       {shortTTL, "GGG", "PSG", "[denied silent -]"},
		"a node that has rejected the acquire": {shortTTL, "GGP", "GSP", ""},
		"a node that rejected the acquire does not make the failure permanent": {shortTTL, "GGP", "PSP", "[denied silent -]"},
		"a node that can no longer be asked":                                   {shortTTL, "GGS", "GSW", "[- silent wrong password]"},
	} {
		runWithNodes(t, title, len(row.acquire), func(f *fixture) {
			f.hold(row.ttl, row.acquire).Release(nil)
			f.answer(row.release)
			require.Equal(f, "unreleased", f.describeUnreleased(), row.want)
		})
	}
	runWithNodes(t, "a long attempt is not copied", 3, func(f *fixture) {
		f.attempt(longTTL, "GRR").Release(nil)
		f.answer("SSS")
		require.Equal(f, "unreleased", f.describeUnreleased(), "")
	})
}

// Replies, one per node: G = granted, S = sent but failed, "." = no reply yet.
func TestOwedReleaseIsCleared(t *testing.T) {
	runWithNodes(t, "by late confirmations, which a later failure does not undo", 3, func(f *fixture) {
		c := f.holdOnAllNodes(shortTTL)
		c.Release(nil)
		f.answer("SS.")
		f.RecordLateRelease(1, "another value")
		f.RecordLateRelease(2, c.Value())
		f.answer("..S")
		require.Equal(f, "unreleased", f.describeUnreleased(), "[silent silent -]")
		f.RecordLateRelease(0, c.Value())
		require.Equal(f, "owed", len(f.Owed()), 0)
	})
	runWithNodes(t, "by the first replies of the other nodes", 3, func(f *fixture) {
		f.holdOnAllNodes(shortTTL).Release(nil)
		f.answer("SGG")
		require.Equal(f, "owed", len(f.Owed()), 0)
	})
	runWithNodes(t, "when the longest extension expires", 1, func(f *fixture) {
		c := f.holdOnAllNodes(shortTTL)
		c.NewExtensionLocked(shortTTL, longTTL, false, time.Now())
		c.Release(nil)
		f.answer("S")
		time.Sleep(longTTL - 1)
		require.Equal(f, "unreleased", fmt.Sprint(f.Unreleased()), "[{x 1h0m0s [silent] false}]")
		time.Sleep(time.Nanosecond)
		require.Equal(f, "unreleased", fmt.Sprint(f.Unreleased()), "[]")
	})
}

// Replies, one per node: G = granted, S = sent but failed, D = down, "." = no reply yet. Sent requests are listed as
// "node 0 | node 1 | ...", with "-" for none.
func TestRepeatReleasesRetriesOnlyFailedNodes(t *testing.T) {
	runWithNodes(t, "it waits for their replies or for cancellation", 5, func(f *fixture) {
		f.holdOnAllNodes(shortTTL).Release(nil)
		f.answer("SGSS.")
		done := f.startRepeatingOwed(f.Context())
		f.assertSent("release | - | release | release | -")
		f.answer("G.D..")
		require.Equal(f, "returned", len(done), 0)
		f.answer("...D.")
		require.Equal(f, "returned", len(done), 1)

		ctx, cancel := context.WithCancel(f.Context())
		done = f.startRepeatingOwed(ctx)
		f.assertSent("- | - | release | release | -")
		cancel()
		<-done
		f.answer("..GG.")
		require.Equal(f, "unreleased", f.describeUnreleased(), "")
	})
	runWithNodes(t, "abandoned requests count as failed", 3, func(f *fixture) {
		f.holdOnAllNodes(shortTTL)
		f.holdOnAllNodes(shortTTL).Release(nil)
		f.answer("G..")
		f.FailUnansweredReleases()
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		f.startRepeatingOwed(ctx)
		f.assertSent("- | release | release")
	})
}

// Replies: G = granted, S = sent but failed.
func TestRepeatedReleaseKeepsOnlyTheRemainingMinHold(t *testing.T) {
	for title, row := range map[string]struct {
		after       time.Duration
		isWithdrawn bool
		want        string
	}{
		"during the MinHold":             {2 * time.Second, false, "placeholder 3s"},
		"when the MinHold elapses":       {5 * time.Second, false, "release"},
		"after the MinHold is withdrawn": {2 * time.Second, true, "release"},
	} {
		runWithNodes(t, title, 1, func(f *fixture) {
			c := f.holdOnAllNodes(shortTTL)
			minHold := claim.NewMinHoldLocked(5*time.Second, c)
			c.Release(nil)
			f.answer("S")
			if row.isWithdrawn {
				go minHold.Withdraw()
				f.answer("S")
				f.answer("S")
			}
			time.Sleep(row.after)
			f.startRepeatingOwed(f.Context())
			f.assertSent(row.want)
			f.answer("G")
		})
	}
}
