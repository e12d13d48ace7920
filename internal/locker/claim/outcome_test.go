package claim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
)

func TestOutcomeOfARelease(t *testing.T) {
	for title, row := range map[string]struct {
		ttl time.Duration
		// A node is in quarantine if it answers the release with E.
		acquire, release string
		want             error
	}{
		"a majority confirms":                       {short, "GGG", "GG.", nil},
		"a majority lacks the value":                {short, "GGG", "RR.", errs.ErrLost},
		"a majority fails":                          {short, "GGG", "SS.", errs.ErrNoQuorum},
		"a bare majority loses a node to a restart": {short, "GGR", "GE.", nil},
		"a bare majority loses a key":               {short, "GGR", "GR.", errs.ErrLost},
		"half of the nodes await the copy":          {long, "GGGG", "GGEE", nil},
		"half await the copy, and one fails":        {long, "GGGG", "GSEE", errs.ErrLost},
		"half lack a long lock, and one votes":      {long, "GGGG", "GGER", errs.ErrLost},
		"half have lost a short lock":               {short, "GGGG", "GGEE", errs.ErrLost},
		"a long lock on three nodes needs two":      {long, "GGG", "GER", errs.ErrLost},
		"an emptied node that never had it":         {short, "GGS", "GRE", errs.ErrLost},
		"three nodes need not all answer":           {long, "GGG", "EE.", errs.ErrLost},
	} {
		play(t, title, len(row.acquire), func(f *fixture) {
			for i, letter := range row.release {
				f.nodes[i].isQuarantined = letter == 'E'
			}
			c := f.hold(row.ttl, row.acquire)
			c.Release(nil)
			f.answer(row.release)
			f.wantError(c.AwaitRelease(f.Context()), row.want)
		})
	}
}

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
		play(t, title, 3, func(f *fixture) {
			writer := f.hold(short, "GGG")
			downgrade := writer.NewDowngradeLocked(short, time.Now())
			downgrade.SendDowngrade()
			f.answer("SSS")
			writer.Release(nil)
			downgrade.Claims[0].Release(nil)
			result := begin(func() error { return downgrade.Claims[0].AwaitRelease(f.Context()) })
			for i := range f.nodes {
				dots := strings.Repeat(".", i)
				f.answer(dots + row.ofOld[i:i+1])
				f.answer(dots + row.ofNew[i:i+1])
			}
			f.wantError(<-result, row.want)
		})
	}
}

func TestClaimWithAMinHoldIsGoneOnlyAfterItsPlaceholdersAreSettled(t *testing.T) {
	play(t, "lost", 3, func(f *fixture) {
		c := f.hold(short, "GGG")
		minHold := claim.NewMinHoldLocked(time.Minute, c)
		c.Release(nil)
		go minHold.Settle()
		result := begin(func() error { return c.AwaitRelease(f.Context()) })
		state := func() string { return fmt.Sprint(len(result), len(f.Tracked()), isClosed(c.Gone())) }
		f.answer("GRR")
		f.answer("GRR")
		f.want("returned, tracked and gone before the placeholders are deleted", state(), "0 1 false")
		f.answer("GRR")
		f.want("returned, tracked and gone afterwards", state(), "1 0 true")
	})
	play(t, "kept", 3, func(f *fixture) {
		c := f.hold(short, "GGG")
		minHold := claim.NewMinHoldLocked(time.Second, c)
		c.Release(nil)
		go minHold.Settle()
		f.answer("GG.")
		f.wantError(c.AwaitRelease(f.Context()), nil)
		f.want("gone before the last reply", isClosed(c.Gone()), "false")
		f.answer("..G")
		f.want("gone after it", isClosed(c.Gone()), "true")
	})
}

func TestReleaseWaitsForTheListingOfALongMinHold(t *testing.T) {
	for title, row := range map[string]struct {
		release, listing string
		want             error
	}{
		"a majority lists it":              {"GGG", "GGS", nil},
		"a majority does not answer":       {"GGG", "GSS", errs.ErrNoQuorum},
		"one of a bare majority is silent": {"GGR", "GSR", errs.ErrNoQuorum},
		"one node is in quarantine":        {"GGR", "GQR", nil},
		"the user lacks the permission":    {"GGG", "PPP", nil},
		"the only node does not answer":    {"G", "S", nil},
	} {
		play(t, title, len(row.release), func(f *fixture) {
			c := f.hold(short, strings.Repeat("G", len(row.release)))
			minHold := claim.NewMinHoldLocked(long, c)
			c.Release(nil)
			go minHold.Settle()
			result := begin(func() error { return c.AwaitRelease(f.Context()) })
			f.answer(row.release)
			f.want("results before the listing is decided", len(result), "0")
			f.answer(row.listing)
			f.wantError(<-result, row.want)
			f.want("gone", isClosed(c.Gone()), "true")
		})
	}
}
