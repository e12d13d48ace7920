package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Which requests form a batch, and in what order.

// bundleOf returns a bundle of renewals with the values name0, name1 and so on.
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

// batchesBehindASlowOne runs queue while a batch is in flight. It returns the batches that follow, each as its runs of
// one operation, such as "96 extend 32 acquire".
func (f *fake) batchesBehindASlowOne(queue func()) string {
	f.connected()
	f.master.delay("slow", time.Millisecond)
	f.do("& fence slow mine")
	f.forget()
	queue()
	f.do("sleep 2ms")
	var batches []string
	for _, pipeline := range f.take("pipeline")[1:] {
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
func (f *fake) queueAll(lines string) {
	for line := range strings.SplitSeq(lines, "; ") {
		words := split(line)
		count := 1
		if times, ok := strings.CutSuffix(words[0], "x"); ok {
			count = int(f.sum(times))
			words = words[1:]
		}
		if words[0] == "bundle" {
			for range count {
				f.Send(bundleOf(words[1], int(f.sum(words[2]))), nil)
			}
			continue
		}
		req := f.request(words)
		for range count {
			if words[2] == "$new" {
				req.Value = newValue()
			}
			f.Send(req, nil)
		}
	}
}

// R12: a renewal must not wait for a long queue, nor starve it, nor overtake the acquire of its own lock.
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
		faked(t, "", func(f *fake) {
			require.Equal(f.t, queued, f.batchesBehindASlowOne(func() { f.queueAll(queued) }), batches)
		})
	}
}

func TestLargeBundlesFillABatchButLeaveRoomForOtherCalls(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		size := 1
		for protocol.Cost(size) < maxBatchSize {
			size++
		}
		batches := f.batchesBehindASlowOne(func() { f.queueAll(fmt.Sprint("40x fence k v; 2x bundle a ", size)) })
		require.Equal(f.t, "batches", batches, fmt.Sprintf("%d extend 32 fence, %[1]d extend 8 fence", size))
	})
}
