package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// The scenarios in testdata cover most behaviour of the scripts. The tests here need loops or special bytes.

// The inputs include bytes that are special in Lua or RESP.
func TestKeysAndValuesMayContainAnyBytes(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		for _, text := range []string{"a b", "a\r\nb", "\x00", "ключ", "%s", "'\"\\", "{x}y", strings.Repeat("v", 100_000)} {
			send := func(op protocol.Op, value string) protocol.Reply {
				replies := make(chan protocol.Reply, 1)
				f.Send(protocol.Request{Op: op, Key: text, Value: value, TTL: time.Minute}, func(r protocol.Reply) { replies <- r })
				return <-replies
			}
			require.Equal(f.t, "acquire", send(protocol.OpAcquire, text).Vote, quorum.Granted)
			require.Equal(f.t, "holder", send(protocol.OpAcquire, "other").Holder, protocol.CutValue(text))
			require.Equal(f.t, "extend", send(protocol.OpExtend, text).Vote, quorum.Granted)
			require.Equal(f.t, "release", send(protocol.OpRelease, text).Vote, quorum.Granted)
			f.run("DBSIZE -> 0")
		}
	})
}

// A batch with 128 keys of 64 KiB each succeeds, and so does the request that follows it.
func TestLongNamesInABatch(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	f.run("128x + acquire ${i}" + strings.Repeat("x", 64<<10) + " $new -> granted")
	f.run("acquire short mine -> granted")
}

// R15: however many readers wait, a poll reports the first writer, whose ticket determines which readers it blocks. Values
// with a "~" are readers.
func TestPollFindsTheFirstWriterBehindManyReaders(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		const firstReader = "granted holder=" + protocol.ReadersMarker + " others=B~0@1000"
		f.run("acquire k B~holds -> granted")
		f.run("poll k B keep=B-writer@1119")
		for i := range 80 {
			f.run(fmt.Sprintf("poll k B keep=B~%d@%d", i*7%80, 1000+2*(i*7%80)))
		}
		f.run("poll k A -> " + firstReader + ",B-writer@1119")
		f.run("poll k B keep=B-late@1079") // This writer arrives later, but has an earlier ticket.
		f.run("poll k A -> " + firstReader + ",B-late@1079")
		f.run("poll k B remove=B-late,B-writer")
		f.run("poll k A -> " + firstReader)
	})
}

// A poll may carry more queue entries than Lua can pass to one Redis command. Each entry has the form value@ticket. The
// first poll adds the entries, and the second removes them.
// The queue stores two members per entry (ticket and expiry), plus one for Locker B. "free=0" means that slot 0 is
// free.
func TestPollWithManyQueueEntries(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		entries := make([]string, 4100)
		for i := range entries {
			entries[i] = fmt.Sprint("B~", i, "@", i+1)
		}
		f.run("poll k B keep=" + strings.Join(entries, ",") + " -> granted free=0")
		f.run("ZCARD redlock:queue:{k} -> 8201")
		f.run("poll k B remove=" + strings.Join(entries, ",") + " -> granted free=0")
		f.run("DBSIZE -> 0")
	})
}

// R15: a large semaphore is scanned for free slots at most every 400 ms. Between scans, a poll reads only the slots
// that were released, so three polls cost three reads here.
func TestPollOfLargeSemaphoreReadsOnlyReleasedSlots(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	f.run("fill {s}:permit 0 10000")
	f.run("release {s}:permit:9999 other -> granted")
	const poll = "poll {s}:permit A slots=10000 keep=A-1#10000@1 -> granted free=9999"
	// An overloaded machine may need several attempts.
	require.Eventually(t, hangTimeout, "four polls complete within 400 ms", func() bool {
		f.run("DEL redlock:queue:{s}:permit:free")
		began := time.Now()
		f.run(poll)
		f.run("CONFIG RESETSTAT")
		f.run("3x " + poll)
		return time.Since(began) < 399*time.Millisecond
	})
	f.run("calls exists pttl get -> n=3")
}
