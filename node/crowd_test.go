package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// A waiting reader asks again and again. That must cost no more if hundreds of readers
// wait before it.
func TestCrowdOfReaders(t *testing.T) {
	t.Parallel()
	n, client := process(t)
	r := open(t, client, ttl)
	vote(t, r, acquire("k", lockerB+"writer", ttl), quorum.Granted)
	last := lockerB + ReaderMark + "last"
	cost := func() (commands int) {
		before := calls(t, n, "zscore") + calls(t, n, "zrangebyscore")
		reply := vote(t, r, enter(last, 10_000), quorum.Refused)
		want(t, "first", reply.First, reply.Holder == "")
		return calls(t, n, "zscore") + calls(t, n, "zrangebyscore") - before
	}
	for crowd := range 300 {
		vote(t, r, enter(fmt.Sprintf("%s%s%03d", lockerB, ReaderMark, crowd), uint64(100+crowd)), quorum.Refused)
	}
	cost() // puts it into the queue
	if got := cost(); got > 3 {
		t.Errorf("held by a writer: %d commands", got)
	}
	do(t, n, "DEL", "k") // the key is free, but nobody was told
	total := 0
	for range 50 {
		total += cost()
	}
	if total > 50*5 { // to go through the queue takes 6
		t.Errorf("free: %d commands for 50 looks", total)
	}
}

// R15: however many readers wait, a writer among them bars those behind it, and no others.
func TestWriterInACrowdOfReaders(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, _ kind, r *Redis, n *redlocktest.Node) {
		reader := func(i int) Request { return enter(fmt.Sprintf("%s%s%03d", lockerB, ReaderMark, i), uint64(1000+2*i)) }
		vote(t, r, acquire("k", lockerB+ReaderMark+"holds", ttl), quorum.Granted)
		vote(t, r, enter(lockerB+"writer", 1000+2*80-1), quorum.Refused)
		for range 2 {
			for i := range 120 {
				want(t, fmt.Sprint("reader ", i), vote(t, r, reader(i*7%120), quorum.Refused).First, i*7%120 < 80)
			}
		}
		vote(t, r, enter(lockerB+"late", 1000+2*50-1), quorum.Refused) // with an early ticket
		time.Sleep(260 * time.Millisecond)
		for i := range 120 {
			want(t, fmt.Sprint("later, reader ", i), vote(t, r, reader(i), quorum.Refused).First, i < 50)
		}
		vote(t, r, leave(lockerB+"late"), quorum.Granted)
		ask(t, r, leave(lockerB+"writer"))
		want(t, "without writers", vote(t, r, reader(119), quorum.Refused).First, true)
		do(t, n, "DEL", QueueKey("k"))
		time.Sleep(260 * time.Millisecond)
		want(t, "left behind", fmt.Sprint(do(t, n, "KEYS", QueuePrefix+"*")), "[]")
	})
}

// Of a crowd of readers, neither those who leave nor those who have died make work for each of the others.
func TestCrowdOfReadersGoes(t *testing.T) {
	t.Parallel()
	n, client := process(t)
	r := open(t, client, ttl)
	reader := func(i int) string { return fmt.Sprintf("%s%s%03d", lockerB, ReaderMark, i) }
	vote(t, r, acquire("k", lockerB+"writer", ttl), quorum.Granted)
	for i := range 200 {
		req := enter(reader(i), uint64(100+i))
		req.Live = time.Millisecond
		vote(t, r, req, quorum.Refused)
	}
	do(t, n, "DEL", "k")
	before := calls(t, n, "publish")
	vote(t, r, leave(reader(0)), quorum.Granted)
	want(t, "messages for a reader that leaves", calls(t, n, "publish"), before)
	time.Sleep(5 * time.Millisecond)
	before = calls(t, n, "zscore")
	vote(t, r, acquire("k", reader(999), ttl), quorum.Granted)
	want(t, "a newcomer looks at few", calls(t, n, "zscore")-before < 40, true)
	vote(t, r, enter(lockerB+"next", 10_000), quorum.Refused)
	want(t, "first at its second look", vote(t, r, enter(lockerB+"next", 10_000), quorum.Refused).First, true)
}

// What lets a script write on a full node is no key of another name.
func TestReadersOfASimilarName(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, _ kind, r *Redis, _ *redlocktest.Node) {
		reader := lockerB + ReaderMark + "holds"
		for _, key := range []string{"{t}k", "{t}k:"} {
			vote(t, r, acquire(key, reader, ttl), quorum.Granted)
		}
		for _, key := range []string{"{t}k", "{t}k:"} {
			vote(t, r, extend(key, reader, ttl), quorum.Granted)
		}
	})
}
