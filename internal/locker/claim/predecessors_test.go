package claim_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// resume returns a claim that has replaced oldValue on the only node, but is not a held lock yet.
func (f *fixture) resume(oldValue string) *claim.Claim {
	resume := protocol.Resume{Key: "x", Value: f.NewValue(false, ""), OldValue: oldValue, TTL: shortTTL}
	c := f.sendBid(resume.Request()).Claims[0]
	f.answer("G")
	return c
}

// beginDowngrade returns the claim of a reader that the only node has granted.
func (f *fixture) beginDowngrade(writer *claim.Claim) *claim.Claim {
	bid := writer.NewDowngradeLocked(shortTTL, time.Now())
	bid.SendDowngrade()
	f.answer("G")
	f.takeSent()
	return bid.Claims[0]
}

func TestEarlierValuesAreReleasedOnlyWithTheLock(t *testing.T) {
	runWithNodes(t, "Resume and Downgrade", 1, func(f *fixture) {
		detached := f.NewValue(false, "")
		f.group.Settings.MinQuarantine = shortTTL - 1 // The writer's value could outlast a quarantine.
		writer := f.resume(detached)
		writer.BecomeLockLocked()
		reader := f.beginDowngrade(writer)
		reader.BecomeLockLocked()

		writer.Release(nil)
		sent := f.nodes[0].takeRequests()
		require.Equal(f, "requests while the lock is held", len(sent), 1)
		require.Equal(f, "repeated after a failover", sent[0].HasReplacedValue, false)

		reader.Release(nil)
		sent = f.nodes[0].takeRequests()
		require.Equal(f, "requests", len(sent), 3)
		for i, value := range []string{detached, writer.Value(), reader.Value()} {
			require.Equal(f, "value", sent[i].Value, value)
			require.Equal(f, "marked as replaced", sent[i].HasReplacedValue, value != reader.Value())
			require.Equal(f, "TTL is unknown", sent[i].HasUnknownTTL, value == detached)
		}
	})
	runWithNodes(t, "during a Downgrade", 1, func(f *fixture) {
		writer := f.holdOnAllNodes(longTTL)
		f.beginDowngrade(writer)
		writer.Release(nil)
		require.Equal(f, "marked as replaced", f.nodes[0].takeRequests()[0].HasReplacedValue, true)
	})
}

func TestWhichResumedValuesAreNotReleasedAgain(t *testing.T) {
	runWithNodes(t, "a foreign value, which the next holder may use too", 1, func(f *fixture) {
		c := f.resume("1")
		c.BecomeLockLocked()
		c.Release(nil)
		f.assertSent("release")
	})
	runWithNodes(t, "a value that was handed off", 1, func(f *fixture) {
		c := f.resume(f.NewValue(false, ""))
		c.MarkAsReplacingGrant()
		c.BecomeLockLocked()
		c.Release(nil)
		f.assertSent("release")
	})
	runWithNodes(t, "the value of a failed Resume", 1, func(f *fixture) {
		f.resume(f.NewValue(false, "")).Release(nil)
		f.assertSent("restore")
	})
}

func TestEarlierValueKeepsTheMinHold(t *testing.T) {
	for _, ttl := range []time.Duration{shortTTL, longTTL} {
		runWithNodes(t, ttl.String(), 1, func(f *fixture) {
			reader := f.beginDowngrade(f.holdOnAllNodes(ttl))
			reader.BecomeLockLocked()
			claim.NewMinHoldLocked(time.Minute, reader)
			reader.Release(nil)
			f.assertSent("placeholder 1m0s, placeholder 1m0s")
		})
	}
}

// A node that gets the writer's value back in a failover or restart does not vote until that value has expired.
func TestWriterIsReleasedAgainOnlyIfItCouldOutlastAQuarantine(t *testing.T) {
	for name, row := range map[string]struct {
		ttl, maxTTL time.Duration
		hasGuard    bool
		releases    int
	}{
		"the TTL equals the shortest quarantine":  {ttl: shortTTL, maxTTL: shortTTL, hasGuard: true, releases: 1},
		"the TTL exceeds the shortest quarantine": {ttl: shortTTL + time.Millisecond, maxTTL: longTTL, hasGuard: true, releases: 2},
		"the guard is off":                        {ttl: shortTTL, maxTTL: shortTTL, releases: 2},
	} {
		runWithNodes(t, name, 1, func(f *fixture) {
			f.group.Settings.RestartGuard = row.hasGuard
			f.group.Settings.MaxTTL = row.maxTTL
			reader := f.beginDowngrade(f.holdOnAllNodes(row.ttl))
			reader.BecomeLockLocked()
			reader.Release(nil)
			sent := f.nodes[0].takeRequests()
			require.Equal(f, "releases", len(sent), row.releases)
			require.Equal(f, "last value", sent[len(sent)-1].Value, reader.Value())
		})
	}
}
