package fleet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// simulatedLink gives the time that a page takes.
type simulatedLink struct {
	latency  time.Duration
	megabits float64
}

func (l simulatedLink) timeFor(bytes int) time.Duration {
	return l.latency + time.Duration(float64(8*bytes)/l.megabits)*time.Microsecond
}

// sendPages sends full pages, and returns their total size and the number of those that have timed out.
func (l simulatedLink) sendPages(sizer *pageSizer, count int) (total, timeouts int) {
	for range count {
		bytes := sizer.maxBytes()
		took := min(l.timeFor(bytes), sizer.nodeTimeout)
		hasFailed := took == sizer.nodeTimeout
		sizer.record(bytes, took, hasFailed)
		if hasFailed {
			timeouts++
		} else {
			total += bytes
		}
	}
	return total, timeouts
}

func TestPagesFitTheLink(t *testing.T) {
	const ms = time.Millisecond
	const pages = 30
	for name, c := range map[string]struct {
		before, link     simulatedLink
		maxTimeouts      int
		minKilobytesEach int
	}{
		"fast":                        {link: simulatedLink{ms, 1000}, minKilobytesEach: 240},
		"distant":                     {link: simulatedLink{150 * ms, 1000}, minKilobytesEach: 180},
		"slow":                        {link: simulatedLink{ms, 1.5}, minKilobytesEach: 15},
		"too slow for the first page": {link: simulatedLink{ms, 0.2}, maxTimeouts: 2, minKilobytesEach: 2},
		"slower than before":          {before: simulatedLink{ms, 1000}, link: simulatedLink{ms, 1.5}, maxTimeouts: 2, minKilobytesEach: 10},
		"more distant than before":    {before: simulatedLink{ms, 1000}, link: simulatedLink{150 * ms, 1000}, minKilobytesEach: 60},
	} {
		t.Run(name, func(t *testing.T) {
			sizer := newPageSizer(250 * ms)
			if c.before.megabits > 0 {
				c.before.sendPages(sizer, pages)
			}
			total, timeouts := c.link.sendPages(sizer, pages)
			if timeouts > c.maxTimeouts || total < pages*c.minKilobytesEach<<10 {
				t.Errorf("%d pages have timed out, and the average page has %d bytes", timeouts, total/pages)
			}
		})
	}
}

// On a distant or busy link, the time of a page varies regardless of its size.
func TestOnlyADelayThatTheSizeExplainsShrinksPages(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		bytes   int
		took    time.Duration
		shrinks bool
	}{
		"jitter":                        {firstPageBytes, 230 * ms, false},
		"queued behind another request": {firstPageBytes, 300 * ms, false},
		"a late page of one lock":       {60, 600 * ms, false},
		"a late full page":              {firstPageBytes, 600 * ms, true},
	} {
		t.Run(name, func(t *testing.T) {
			sizer := newPageSizer(250 * ms)
			sizer.record(0, 150*ms, false)
			sizer.record(c.bytes, c.took, false)
			require.Equal(t, "pages have shrunk", sizer.maxBytes() < firstPageBytes, c.shrinks)
		})
	}
}

// An open circuit breaker fails requests immediately, which says nothing about the link.
func TestImmediateFailureLeavesThePageSizeAlone(t *testing.T) {
	sizer := newPageSizer(time.Second)
	sizer.record(firstPageBytes, 0, true)
	require.Equal(t, "size", sizer.maxBytes(), firstPageBytes)
}

func TestRetryOfACopyAsksForSmallerPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(2)
		source := f.nodes[1]
		source.addLongLock("k", time.Hour)
		source.replyByOp[protocol.OpReadLongLocks] = timedOut
		f.beforeReply = delayOf(protocol.OpReadLongLocks, f.group.Settings.NodeTimeout)
		<-f.CatchUp(0)
		<-f.CatchUp(0)
		reads := source.received(protocol.OpReadLongLocks)
		require.Equal(t, "the first size", protocol.ParametersOf[protocol.ReadLongLocks](&reads[0]).MaxBytes, protocol.LongLockPageBytes)
		require.Equal(t, "the second size", protocol.ParametersOf[protocol.ReadLongLocks](&reads[1]).MaxBytes, protocol.LongLockPageBytes/2)
		require.Equal(t, "the first size of a write", f.pageSizerFor(0, protocol.OpCopyLongLocks).maxBytes(), firstPageBytes)
	})
}

// A short-lived client has time for only a few round trips.
func TestOnlyAClientThatMissedTheQuarantineBeginsWithFullPages(t *testing.T) {
	for name, c := range map[string]struct {
		state     protocol.State
		wantBytes int
	}{
		"started after the quarantine": {protocol.StateValid, protocol.LongLockPageBytes},
		"ran during the quarantine":    {protocol.StateEpoch, firstPageBytes},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(2)
			f.nodes[0].state = c.state
			f.nodes[1].addLongLock("k", time.Hour)
			<-f.CatchUp(0)
			reads := f.nodes[1].received(protocol.OpReadLongLocks)
			require.Equal(t, "the first size", protocol.ParametersOf[protocol.ReadLongLocks](&reads[0]).MaxBytes, c.wantBytes)
		})
	}
}

// The turn is a client's exclusive right to copy locks to a node. If it lapsed, clients would keep interrupting each other.
func TestCopyKeepsItsTurnWhileItLooksForTombstonesSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(3)
		for i := range 200 {
			f.nodes[1].addLongLock(fmt.Sprint(i, strings.Repeat("k", 1000)), time.Hour)
		}
		plan, _ := f.planCatchUp(0)
		job := f.newCopyJob(0, plan)
		delay := delayOf(protocol.OpFindTombstone, 5*time.Millisecond)
		f.beforeReply = func(n *stubNode, req protocol.Request) {
			delay(n, req)
			require.Equal(t, "the turn lasts", time.Since(job.turnRenewedAt) < job.request.Turn, true)
		}
		_, err := job.finishReleases(f.nodes[1].longLocks)
		require.NoError(t, err)
		require.Equal(t, "tombstone lookups", f.countReceived(protocol.OpFindTombstone), 3*200)
	})
}

func delayOf(op protocol.Op, delay time.Duration) func(*stubNode, protocol.Request) {
	return func(_ *stubNode, req protocol.Request) {
		if req.Op == op {
			time.Sleep(delay)
		}
	}
}
