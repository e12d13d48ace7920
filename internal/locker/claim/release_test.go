package claim_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

func TestReleaseGoesWhereTheValueMayBe(t *testing.T) {
	for title, row := range map[string]struct {
		ttl           time.Duration
		acquire, want string
	}{
		"a refusal or an unsent acquire leaves nothing": {short, "GRD", "release | - | -"},
		"a lost or missing reply may hide a grant":      {short, "S.R", "release | release | -"},
		"so may the refusal of a repeated acquire":      {short, "ARR", "release | - | -"},
		"a long value may have been copied":             {long, "RDG", "release 1h0m0s | release 1h0m0s | release 1h0m0s"},
		"unless no node ever had it":                    {long, "RDD", "- | - | -"},
	} {
		play(t, title, 3, func(f *fixture) {
			f.attempt(row.ttl, row.acquire).Release(nil)
			f.wantSent(row.want)
		})
	}
	play(t, "the refusal of a second round of a Downgrade does not rule out the first", 1, func(f *fixture) {
		first := f.hold(short, "G").NewDowngradeLocked(short, time.Now())
		first.SendDowngrade()
		f.answer("S")
		first.NextDowngradeRoundLocked(short/2, time.Now()).SendDowngrade()
		f.want("TTL of the second round", f.nodes[0].takeRequests()[1].TTL, "5s")
		f.answer("R")
		first.Claims[0].Release(nil)
		f.wantSent("release")
	})
}

func TestValueStaysLongWhenTheMaxTTLChanges(t *testing.T) {
	setMaxTTL := func(f *fixture, d time.Duration) {
		f.group.Settings.MaxTTL = d
		f.group.Settings.MinQuarantine = d
	}
	for title, row := range map[string]struct {
		ttl, extension, newMaxTTL time.Duration
		want                      string
	}{
		"acquired long, then raised": {long, short, long, "true"},
		"extended long, then raised": {short, long, long, "true"},
		"short, then lowered":        {short, short, short - 1, "true"},
		"always short":               {short, short, long, "false"},
	} {
		play(t, title, 1, func(f *fixture) {
			c := f.hold(row.ttl, "G")
			c.NewExtensionLocked(row.ttl, row.extension, false, time.Now())
			setMaxTTL(f, row.newMaxTTL)
			f.want("may be listed", c.MayBeListedLocked(), row.want)
		})
	}
	play(t, "nothing is long without the guard", 1, func(f *fixture) {
		f.group.Settings.RestartGuard = false
		f.want("may be listed", f.hold(long, "G").MayBeListedLocked(), "false")
	})
	play(t, "a user's nodes may have a lower MaxTTL than the Locker", 1, func(f *fixture) {
		f.group.Settings.MaxTTL = long
		f.group.Settings.MinQuarantine = time.Second
		c := f.hold(short, "G")
		f.want("short TTL", c.ShortTTL(), "1s")
		f.ownNodes()
		f.want("short TTL on own nodes", c.ShortTTL(), "10s")
	})
}

func TestOnlyAFailedResumePutsTheOldValueBack(t *testing.T) {
	for title, row := range map[string]struct {
		prepare func(*claim.Claim)
		want    string
	}{
		"failed":            {func(*claim.Claim) {}, "restore"},
		"held":              {(*claim.Claim).BecomeLockLocked, "release"},
		"after a hand-over": {(*claim.Claim).MarkAsReplacingGrant, "release"},
	} {
		play(t, title, 1, func(f *fixture) {
			c := f.bid(protocol.Resume{Key: "x", Value: "new", OldValue: "old", TTL: short}.Request()).Claims[0]
			f.answer("D")
			row.prepare(c)
			c.Release(nil)
			f.wantSent(row.want)
		})
	}
}

func TestReleaseIsRepeatedAfterALateGrant(t *testing.T) {
	play(t, "a hand-over is not given out twice", 3, func(f *fixture) {
		f.hold(long, "GG.").Release(&claim.Successor{Waiter: "next"})
		f.takeSent()
		f.answer("..G")
		f.wantSent("- | - | release 1h0m0s")
	})
	play(t, "a MinHold is repeated until it is withdrawn", 4, func(f *fixture) {
		c := f.hold(short, "GG..")
		minHold := claim.NewMinHoldLocked(time.Minute, c)
		c.Release(nil)
		f.takeSent()
		f.answer("GGG.")
		f.wantSent("- | - | placeholder 1m0s | -")
		go minHold.Withdraw()
		f.wantSent(strings.Repeat("release, release 1m0s | ", 3) + "release, release 1m0s")
		f.answer("...G")
		f.wantSent("- | - | - | release")
		for range 4 {
			f.answer("GGGG")
		}
	})
	for reply, want := range map[string]string{"G": "-", "S": "release"} {
		play(t, "the Locker's own nodes keep the order of what they answer: "+reply, 1, func(f *fixture) {
			f.ownNodes()
			f.attempt(short, ".").Release(nil)
			f.takeSent()
			f.answer(reply)
			f.wantSent(want)
		})
	}
	play(t, "but a repair may have been sent after the release", 3, func(f *fixture) {
		f.ownNodes()
		c := f.hold(short, "GGR")
		repair := c.NewExtensionLocked(short, 0, true, time.Now())
		c.Release(nil)
		repair.SendExtension()
		f.wantSent("release, extend | release, extend | release, repair, release")
		f.answer("GGG")
		f.answer("GGG")
		f.wantSent("- | - | release")
	})
}

func TestEarlyUnlockWaitsForTheReleaseOfAStoredValue(t *testing.T) {
	play(t, "lost", 1, func(f *fixture) {
		f.group.Settings.EarlyUnlock = true
		result := begin(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
		f.answer("R")
		f.wantError(<-result, errs.ErrLost)
	})
}

func TestOnlyAnAwaitedPlainReleaseIsSentDirectly(t *testing.T) {
	for title, row := range map[string]struct {
		isAwaited, isEarly bool
		successor          *claim.Successor
		want               string
	}{
		"awaited":         {true, false, nil, "true"},
		"not awaited":     {false, false, nil, "false"},
		"WithEarlyUnlock": {true, true, nil, "false"},
		"a hand-over":     {true, false, new(claim.Successor), "false"},
	} {
		play(t, title, 1, func(f *fixture) {
			f.group.SendsDirectly = true
			f.group.Settings.EarlyUnlock = row.isEarly
			c := f.hold(short, "G")
			if row.isAwaited {
				c.MarkReleaseAsAwaitedLocked()
			}
			c.Release(row.successor)
			req := f.nodes[0].takeRequests()[0]
			f.want("direct", protocol.AllowsDirectSend(&req), row.want)
		})
	}
	play(t, "a repeated release", 1, func(f *fixture) {
		f.group.SendsDirectly = true
		c := f.attempt(short, ".")
		c.MarkReleaseAsAwaitedLocked()
		c.Release(nil)
		f.takeSent()
		f.answer("G")
		f.want("direct", protocol.AllowsDirectSend(&f.nodes[0].takeRequests()[0]), "false")
	})
	play(t, "a group without direct sends", 1, func(f *fixture) {
		c := f.hold(short, "G")
		c.MarkReleaseAsAwaitedLocked()
		c.Release(nil)
		f.want("direct", protocol.AllowsDirectSend(&f.nodes[0].takeRequests()[0]), "false")
	})
	play(t, "a stored value", 1, func(f *fixture) {
		f.group.SendsDirectly = true
		begin(func() error { return f.ReleaseStored(f.Context(), "x", "value") })
		f.want("direct", protocol.AllowsDirectSend(&f.nodes[0].takeRequests()[0]), "true")
		f.answer("G")
	})
}

func TestUnlockWhoseContextHasEndedStopsWaitingOutStalls(t *testing.T) {
	play(t, "during a Downgrade", 1, func(f *fixture) {
		writer := f.hold(short, "G")
		downgrade := writer.NewDowngradeLocked(short, time.Now())
		downgrade.SendDowngrade()
		f.answer("S")
		f.takeSent()
		writer.Release(nil)
		downgrade.Claims[0].Release(nil)
		ctx, cancel := context.WithCancel(f.Context())
		cancel()
		result := begin(func() error { return downgrade.Claims[0].AwaitRelease(ctx) })
		for _, req := range f.nodes[0].takeRequests() {
			f.want("patience", protocol.PatienceOf(&req).Lasts(), "false")
		}
		f.answer("S")
		f.answer("S")
		err := <-result
		f.wantError(err, errs.ErrNoQuorum)
		f.wantError(err, context.Canceled)
	})
}

func TestSlowNodeMayPutOffAReleaseOnlyWhileTheLockerIsOpen(t *testing.T) {
	for _, closed := range []bool{false, true} {
		play(t, fmt.Sprint("closed: ", closed), 3, func(f *fixture) {
			c := f.hold(short, "GGG")
			if closed {
				close(f.closing)
			}
			c.Release(nil)
			f.answer("GG.")
			f.want("may be put off", isClosed(f.nodes[2].takeRequests()[0].Decided), fmt.Sprint(!closed))
			f.answer("..G")
			f.want("counts as progress of the shutdown", f.LastProgressAt().Equal(time.Now()), fmt.Sprint(closed))
		})
	}
}

func TestCheckReleasedCountsTheValueThatAResumeReplaces(t *testing.T) {
	for holders, want := range map[string]string{
		"old old -":   "false true",
		"new old -":   "false true",
		"old - other": "true true",
		"new - -":     "true true",
		"old - ?":     "false false",
	} {
		play(t, holders, 3, func(f *fixture) {
			c := f.New(protocol.Resume{Key: "x", Value: "new", OldValue: "old", TTL: short}.Request(), nil)
			var released bool
			result := begin(func() (err error) {
				released, err = c.CheckReleased(f.Context())
				return err
			})
			for i, holder := range strings.Fields(holders) {
				reply := node.Reply{Vote: protocol.GrantedIf(holder == "new"), Holder: strings.Trim(holder, "-")}
				if holder == "?" {
					reply = replyByLetter['S']
				}
				f.nodes[i].answer(reply)
			}
			isKnown := <-result == nil
			f.want("released and known", fmt.Sprint(released, isKnown), want)
		})
	}
}

func TestFailedExtensionOfAStoredValueReleasesOnlyWhatKeepsNobodyOut(t *testing.T) {
	for replies, want := range map[string]string{"GRR": "release | - | -", "GRE": "- | - | -"} {
		play(t, replies, 3, func(f *fixture) {
			result := begin(func() error {
				_, err := f.ExtendStored(f.Context(), "x", "value", short)
				return err
			})
			f.wantSent("extend | extend | extend")
			f.answer(replies)
			f.wantError(<-result, errs.ErrLost)
			f.wantSent(want)
			f.want("Close would wait", len(f.Tracked()), fmt.Sprint(strings.Count(want, "release")))
		})
	}
}
