package claim_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/node"
)

// unreleased describes what a shutdown would report.
func (f *fixture) unreleased() string {
	var texts []string
	for _, u := range f.Unreleased() {
		text := fmt.Sprint(u.ErrByNode)
		if u.Permanent {
			text += " for good"
		}
		texts = append(texts, text)
	}
	return strings.NewReplacer("<nil>", "-", node.ErrTimeout.Error(), "timeout").Replace(strings.Join(texts, ", "))
}

// repeatOwed starts to repeat the owed releases.
func (f *fixture) repeatOwed(ctx context.Context) <-chan error {
	f.takeSent()
	return begin(func() error {
		f.RepeatReleases(ctx, f.Owed())
		return nil
	})
}

func TestReleaseIsOwedUntilAMajorityIsWithoutTheValue(t *testing.T) {
	for title, row := range map[string]struct {
		ttl                    time.Duration
		acquire, release, want string
	}{
		"no reply yet":                          {short, "GGG", "G..", "[- timeout timeout]"},
		"a grant and a refusal":                 {short, "GGG", "GR.", ""},
		"a failed minority":                     {short, "GGG", "SGG", ""},
		"a failed majority":                     {short, "GGG", "GSD", "[- silent down]"},
		"a failure and no reply":                {short, "GGG", "RS.", "[- silent timeout]"},
		"half of the nodes":                     {short, "GGGG", "GGSS", "[- - silent silent]"},
		"a node that never had the value":       {short, "GGR", "GS.", ""},
		"a node that was sent no release":       {short, "GGR", "SS.", "[silent silent -]"},
		"a node that may have got a copy":       {long, "GGR", "GSS", "[- silent silent]"},
		"a majority rejects the release":        {short, "GGG", "PPS", "[denied denied silent] for good"},
		"a minority rejects the release":        {short, "GGG", "PSG", "[denied silent -]"},
		"a node that has rejected the acquire":  {short, "GGP", "GSP", ""},
		"such a node does not make it hopeless": {short, "GGP", "PSP", "[denied silent -]"},
		"a node that can no longer be asked":    {short, "GGS", "GSW", "[- silent wrong password]"},
	} {
		play(t, title, len(row.acquire), func(f *fixture) {
			f.hold(row.ttl, row.acquire).Release(nil)
			f.answer(row.release)
			f.want("unreleased", f.unreleased(), row.want)
		})
	}
	play(t, "a long attempt is not copied", 3, func(f *fixture) {
		f.attempt(long, "GRR").Release(nil)
		f.answer("SSS")
		f.want("unreleased", f.unreleased(), "")
	})
}

func TestWhatEndsAnOwedRelease(t *testing.T) {
	play(t, "late confirmations, which a later failure does not undo", 3, func(f *fixture) {
		c := f.hold(short, "GGG")
		c.Release(nil)
		f.answer("SS.")
		f.RecordLateRelease(1, "another value")
		f.RecordLateRelease(2, c.Value())
		f.answer("..S")
		f.want("unreleased", f.unreleased(), "[silent silent -]")
		f.RecordLateRelease(0, c.Value())
		f.want("owed", len(f.Owed()), "0")
	})
	play(t, "the first replies of the other nodes", 3, func(f *fixture) {
		f.hold(short, "GGG").Release(nil)
		f.answer("SGG")
		f.want("owed", len(f.Owed()), "0")
	})
	play(t, "the end of the longest extension", 1, func(f *fixture) {
		c := f.hold(short, "G")
		c.NewExtensionLocked(short, long, false, time.Now())
		c.Release(nil)
		f.answer("S")
		time.Sleep(long - 1)
		f.want("unreleased", f.Unreleased(), "[{x 1h0m0s [silent] false}]")
		time.Sleep(time.Nanosecond)
		f.want("unreleased", f.Unreleased(), "[]")
	})
}

func TestRepetitionGoesOnlyToNodesOnWhichTheReleaseHasFailed(t *testing.T) {
	play(t, "and waits for them", 5, func(f *fixture) {
		f.hold(short, "GGGGG").Release(nil)
		f.answer("SGSS.")
		done := f.repeatOwed(f.Context())
		f.wantSent("release | - | release | release | -")
		f.answer("G.D..")
		f.want("returned", len(done), "0")
		f.answer("...D.")
		f.want("returned", len(done), "1")

		ctx, cancel := context.WithCancel(f.Context())
		done = f.repeatOwed(ctx)
		f.wantSent("- | - | release | release | -")
		cancel()
		<-done
		f.answer("..GG.")
		f.want("unreleased", f.unreleased(), "")
	})
	play(t, "or has been given up", 3, func(f *fixture) {
		f.hold(short, "GGG")
		f.hold(short, "GGG").Release(nil)
		f.answer("G..")
		f.FailUnansweredReleases()
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		f.repeatOwed(ctx)
		f.wantSent("- | release | release")
	})
}

func TestRepetitionLeavesOnlyTheRestOfAMinHold(t *testing.T) {
	for title, row := range map[string]struct {
		after       time.Duration
		isWithdrawn bool
		want        string
	}{
		"during it":            {2 * time.Second, false, "placeholder 3s"},
		"at its end":           {5 * time.Second, false, "release"},
		"after its withdrawal": {2 * time.Second, true, "release"},
	} {
		play(t, title, 1, func(f *fixture) {
			c := f.hold(short, "G")
			minHold := claim.NewMinHoldLocked(5*time.Second, c)
			c.Release(nil)
			f.answer("S")
			if row.isWithdrawn {
				go minHold.Withdraw()
				f.answer("S")
				f.answer("S")
			}
			time.Sleep(row.after)
			f.repeatOwed(f.Context())
			f.wantSent(row.want)
			f.answer("G")
		})
	}
}
