package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover how queued requests are grouped into batches and ordered.

// bundleOf returns an ExtendMany request (a bundle of renewals) with the values name0, name1 and so on.
func bundleOf(name string, count int) protocol.Request {
	var extends []*protocol.Request
	for i := range count {
		value := fmt.Sprint(name, i)
		extend := protocol.Extend{Key: value, Value: value, TTL: time.Minute}.Request()
		protocol.EnsurePrepared(&extend)
		extends = append(extends, &extend)
	}
	return protocol.ExtendMany{Extends: extends}.Request()
}

// batchesFormedFrom calls queue while a slow batch is in flight, and returns the batches that follow, separated by
// commas. Each batch is run-length encoded, as in "96 extend 32 acquire".
func (f *fakeFixture) batchesFormedFrom(queue func()) string {
	f.connectAndClearEvents()
	f.master.delayReplies("slow", time.Millisecond)
	f.run("& fence slow mine")
	f.clearEvents()
	queue()
	f.run("sleep 2ms")
	var batches []string
	for _, pipeline := range f.takeEvents("pipeline")[1:] {
		var runs []string
		for names := pipeline.requestNames; len(names) > 0; {
			length := 1
			for length < len(names) && names[length] == names[0] {
				length++
			}
			runs = append(runs, fmt.Sprint(length, " ", names[0]))
			names = names[length:]
		}
		batches = append(batches, strings.Join(runs, " "))
	}
	return strings.Join(batches, ", ")
}

// queueAll sends requests such as "3x acquire k $new" or "bundle a 3", and does not wait for their replies.
func (f *fakeFixture) queueAll(lines string) {
	for line := range strings.SplitSeq(lines, "; ") {
		words := splitWords(line)
		count := 1
		if times, ok := strings.CutSuffix(words[0], "x"); ok {
			count = int(f.evalSum(times))
			words = words[1:]
		}
		if words[0] == "bundle" {
			for range count {
				f.Send(bundleOf(words[1], int(f.evalSum(words[2]))), func(protocol.Reply) {})
			}
			continue
		}
		req := f.parseRequest(words)
		for range count {
			if words[2] == "$new" {
				req.Value = newValue()
			}
			f.Send(req, func(protocol.Reply) {})
		}
	}
}

// R12: a renewal must not wait behind a long queue, starve that queue, or overtake the acquire of its own lock.
//
// Each key lists the queued requests, where "bundle a 3" is one ExtendMany for the locks a0 to a2. Each value lists the
// resulting batches of up to 128 requests: "1 extend 127 fence, 1 fence" is two batches.
func TestOrderAndSizeOfBatches(t *testing.T) {
	t.Parallel()
	for queued, batches := range map[string]string{
		"127x fence k v; extend k mine":                 "127 fence 1 extend",
		"128x fence k v; extend k mine":                 "1 extend 127 fence, 1 fence",
		"128x fence k v; extend k mine repair":          "128 fence, 1 extend",
		"128x fence k v; acquire k mine; extend k mine": "128 fence, 1 acquire 1 extend",
		"128x fence k v; 130x extend k mine":            "96 extend 32 fence, 34 extend 94 fence, 2 fence",
		"fence k v; bundle a 3; extend k mine":          "4 extend 1 fence",
		"acquire a2 a2; bundle a 3":                     "1 acquire 3 extend",
		"acquire a mine; release b theirs":              "1 release 1 acquire",
		"acquire a mine; release a theirs":              "1 release 1 acquire",
		"acquire a mine; release b theirs; fence k v":   "1 acquire 1 release 1 fence",
		"acquire a mine; release a mine; fence k v":     "1 fence",
		"acquire a mine; expire a mine":                 "1 acquire 1 expire",
		"extend a mine repair; release a mine":          "1 extend 1 release",
		"resume a mine old=old; release a mine":         "1 resume 1 release",
		"2x acquire a mine; fence k v; release a mine":  "1 fence",
		"force k v decided; fence k v":                  "1 fence",
	} {
		runWithFakes(t, "", func(f *fakeFixture) {
			require.Equal(f.t, queued, f.batchesFormedFrom(func() { f.queueAll(queued) }), batches)
		})
	}
}

// Each operation needs only one command if its requests are adjacent. But a request must not overtake another for the same
// key: a Resume needs the old value, and the listing of a placeholder needs the Expire that stores the placeholder.
func TestBatchIsGroupedByOperationUnlessThatReordersAKey(t *testing.T) {
	t.Parallel()
	for queued, batch := range map[string]string{
		"acquire a v; resume b w old=o; extend c x placeholder; expire d y; release e z": "1 release 1 expire 1 extend 1 resume 1 acquire",
		"expire a v; extend a p placeholder; expire b w; extend b q placeholder":         "2 expire 2 extend",
		"resume a v old=o; release b p; resume c w old=q; release d r":                   "2 release 2 resume",
		"resume a v old=o; release a o":                                                  "1 resume 1 release",
		"release b p; resume a v old=o; acquire c w; release a o":                        "1 release 1 resume 1 acquire 1 release",
		"extend a p placeholder; expire a v":                                             "1 extend 1 expire",
		"acquire a v; resume a w old=v":                                                  "1 acquire 1 resume",
		"acquire b w; resume a v old=o; release c p; extend a v repair; release d q":     "1 acquire 1 resume 1 release 1 extend 1 release",
	} {
		runWithFakes(t, "", func(f *fakeFixture) {
			require.Equal(f.t, queued, f.batchesFormedFrom(func() { f.queueAll(queued) }), batch)
		})
	}
}

// A bundle is one ExtendMany for several locks. Two bundles that each fill a batch are queued behind 40 fence requests.
// Each of the two resulting batches has one bundle and up to 32 of those requests.
func TestLargeBundlesFillABatchButLeaveRoomForOtherCalls(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		size := 1
		for protocol.Cost(size) < maxBatchSize {
			size++
		}
		batches := f.batchesFormedFrom(func() { f.queueAll(fmt.Sprint("40x fence k v; 2x bundle a ", size)) })
		require.Equal(f.t, "batches", batches, fmt.Sprintf("%d extend 32 fence, %[1]d extend 8 fence", size))
	})
}
