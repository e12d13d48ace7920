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

// What the scripts do is in testdata. These tests need loops, or odd bytes.

// Values and keys may have any bytes, also those that are special in Lua or RESP.
func TestOddNames(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		for _, odd := range []string{"a b", "a\r\nb", "\x00", "ключ", "%s", "'\"\\", "{x}y", strings.Repeat("v", 100_000)} {
			ask := func(op protocol.Op, value string) protocol.Reply {
				replies := make(chan protocol.Reply, 1)
				s.Send(protocol.Request{Op: op, Key: odd, Value: value, TTL: time.Minute}, func(r protocol.Reply) { replies <- r })
				return <-replies
			}
			require.Equal(s.t, "acquire", ask(protocol.OpAcquire, odd).Vote, quorum.Granted)
			require.Equal(s.t, "holder", ask(protocol.OpAcquire, "other").Holder, odd)
			require.Equal(s.t, "extend", ask(protocol.OpExtend, odd).Vote, quorum.Granted)
			require.Equal(s.t, "release", ask(protocol.OpRelease, odd).Vote, quorum.Granted)
			s.do("DBSIZE -> 0")
		}
	})
}

// Long names slow their batch down, and do no other harm.
func TestLongNamesInABatch(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.do("128x + acquire ${i}" + strings.Repeat("x", 64<<10) + " $new -> granted")
	s.do("acquire short mine -> granted")
}

// R15: however many readers wait, a writer among them bars those behind it, and no others.
func TestWriterInACrowdOfReaders(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		reader := func(i, writerAt int) {
			reply := map[bool]string{true: "refused first", false: "refused holder=" + protocol.ReadersMarker}[i < writerAt]
			s.do(fmt.Sprintf("enter k B~%d ticket=%d -> %s", i, 1000+2*i, reply))
		}
		s.do("acquire k B~holds -> granted")
		s.do("enter k B-writer ticket=1000+120-1")
		for i := range 2 * 80 {
			reader(i*7%80, 60)
		}
		s.do("enter k B-late ticket=1000+80-1") // with an early ticket
		for i := range 80 {
			reader(i, 40)
		}
		s.do("leave k B-late -> granted")
		s.do("leave k B-writer")
		reader(79, 80)
	})
}

// A Poll may have more places than Lua can give to one command.
func TestLookWithManyPlaces(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		places := make([]string, 4100)
		for i := range places {
			places[i] = fmt.Sprint("B~", i, "@", i+1)
		}
		s.do("poll k B keep=" + strings.Join(places, ",") + " -> granted free=0")
		s.do("ZCARD redlock:queue:{k} -> 8201")
		s.do("poll k B remove=" + strings.Join(places, ",") + " -> granted free=0")
		s.do("DBSIZE -> 0")
	})
}

// R15: between two sweeps, a look at a large semaphore reads only the slots that were released.
func TestCostOfALook(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.do("fill {s}:permit 0 10000")
	s.do("release {s}:permit:9999 other -> granted")
	const look = "poll {s}:permit A slots=10000 keep=A-1#10000@1 -> granted free=9999"
	beforeNextSweep := eventually(func() bool { // A busy machine may need several tries.
		s.do("DEL redlock:queue:{s}:permit:free")
		began := time.Now()
		s.do(look)
		s.do("CONFIG RESETSTAT")
		s.do("3x " + look)
		return time.Since(began) < 399*time.Millisecond
	})
	require.Equal(t, "four looks within 400 ms", beforeNextSweep, true)
	s.do("calls exists pttl get -> n=3")
}
