package protocol

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A Fair waiter picks the first free slot at or after the one that its ticket selects (here 6 mod 4 = 2), and wraps
// around at its own slot count. Other waiters pick the lowest free slot.
func TestIndexOfSlotFor(t *testing.T) {
	t.Parallel()
	fair := WithFairMark(WithSlotCount("v", 4))
	for _, c := range []struct {
		value     string
		free      []int
		wantIndex int
	}{
		{fair, []int{0, 2, 3}, 1},
		{fair, []int{0, 1, 3}, 2},
		{fair, []int{0, 1}, 0},
		{fair, []int{0, 4}, 0}, // Another client may count more slots.
		{WithSlotCount("v", 4), []int{0, 2}, 0},
		{WithSlotCount("v", 0), []int{0, 2}, 0},
	} {
		entry := QueueEntry{Waiter: WaiterName(c.value, time.Second), Ticket: 6}
		require.Equal(t, fmt.Sprint(c.value, c.free), IndexOfSlotFor(entry, c.free), c.wantIndex)
	}
}

func TestQueueEntriesAreOrderedByTicketThenName(t *testing.T) {
	t.Parallel()
	queue := []QueueEntry{{Waiter: "c", Ticket: 1}, {Waiter: "a", Ticket: 2}, {Waiter: "b", Ticket: 2}}
	for i, a := range queue {
		for k, b := range queue {
			require.Equal(t, fmt.Sprint(a, " before ", b), a.Before(b), i < k)
		}
	}
}

func TestReaderAndMarkerValuesAreRecognised(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("i", LockerIDLength)
	type kind struct{ reader, readers, marker bool }
	for content, want := range map[string]kind{
		id:                       {},
		id + "x" + ReaderMark:    {},
		id + ReaderMark:          {reader: true},
		ReadersMarkerIn(""):      {readers: true, marker: true},
		ReadersMarkerIn("shop:"): {readers: true, marker: true},
		ReadersMarker + "x":      {},
		BarrierMarker:            {marker: true},
	} {
		require.Equal(t, content, kind{IsReader(content), IsReadersMarker(content), IsMarker(content)}, want)
	}
}

// An epoch is the restart guard's record on a node: "identity|maxTTL|layout|admitted|quarantine|floor", with times in
// ms. The floor for fencing tokens is empty until the node has caught up.
func TestParseEpoch(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{{N: 5, Groups: 1}, {N: 3, Groups: 2, Group: 1}} {
		for floor, caughtUp := range map[string]bool{"": false, "7": true} {
			record, ok := ParseEpoch(fmt.Sprintf("ab|1000|%d|5000|60000|%s", layout.Code(), floor))
			require.Equal(t, "accepted", ok, true)
			require.Equal(t, "record", record, EpochRecord{
				Identity: "ab", MaxTTL: time.Second, N: layout.N, Admitted: time.Unix(5, 0), Quarantine: time.Minute,
				CaughtUp: caughtUp, Groups: layout.Groups, Group: layout.Group,
			})
		}
	}
}

// The shortest TTL determines how soon an unresponsive connection must be replaced. With Repair, the longest TTL
// determines how long a key set by the request may live.
func TestExtendManyRequestTTL(t *testing.T) {
	t.Parallel()
	var extends []*Request
	for _, ttl := range []time.Duration{time.Minute, time.Second, time.Hour, time.Minute} {
		extends = append(extends, new(Extend{Key: "k", TTL: ttl}.Request()))
	}
	require.Equal(t, "without repairs", ExtendMany{Extends: extends}.Request().TTL, time.Second)
	require.Equal(t, "with repairs", ExtendMany{Extends: extends, Repair: true}.Request().TTL, time.Hour)
}

// The two permits belong to the same semaphore, so they share a fencing token counter.
func TestPreparedMultiLockDeduplicatesCounters(t *testing.T) {
	t.Parallel()
	req := AcquireAll{Entries: []Entry{{Key: "{s}:permit:0"}, {Key: "other"}, {Key: "{s}:permit:1"}}}.Request()
	all := EnsurePrepared(&req).All
	require.Equal(t, "keys", len(all.Keys), 3)
	require.Equal(t, "counters", len(all.Counters), 2)
}

func TestWhichRequestsSetAndWhichRemoveAValue(t *testing.T) {
	t.Parallel()
	var setting, removing []Op
	for op := range Op(OpCount) {
		if MaySetKey(&Request{Op: op}) {
			setting = append(setting, op)
		}
		if IsRelease(op) {
			removing = append(removing, op)
		}
	}
	require.Equal(t, "setting", fmt.Sprint(setting), "[acquire acquire of all resume]")
	require.Equal(t, "removing", fmt.Sprint(removing), "[release expire handoff]")
	require.Equal(t, "a repair sets", MaySetKey(new(Extend{Repair: true}.Request())), true)
}

func TestAReleaseReusesTheArgumentsOfItsAcquire(t *testing.T) {
	t.Parallel()
	acquire := Acquire{Key: "k", Value: "v", TTL: time.Second}.Request()
	release := Release{Key: "k", Value: "v", RepeatFor: time.Second}.Request()
	prepared := EnsurePrepared(&acquire)
	ReusePrepared(&release, &acquire)
	require.Equal(t, "arguments", EnsurePrepared(&release), prepared)
}

func TestIsForeign(t *testing.T) {
	t.Parallel()
	own := strings.Repeat("v", StemLength+SuffixLength)
	tests := []struct {
		name, content string
		want          bool
	}{
		{"a value of redsync", "c29tZSByYW5kb20gdmFsdQ==", true},
		{"a value of redislock with metadata", "c29tZSByYW5kb20gdmFsdQhost:1", true},
		{"a longer value", own + "v", true},
		{"no key", "", false},
		{"a value of this library", own, false},
		{"a placeholder", own + ":ended", false},
		{"readers", ReadersMarkerIn("shop:"), false},
		{"a barrier", BarrierMarker, false},
	}
	for _, test := range tests {
		if got := IsForeign(test.content); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}
