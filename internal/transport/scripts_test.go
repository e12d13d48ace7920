package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// What the scripts do is in testdata. These tests need loops, or odd bytes.

// Values and keys may have any bytes, also those that are special in Lua or RESP.
func TestOddNames(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		for _, odd := range []string{"a b", "a\r\nb", "\x00", "ключ", "%s", "'\"\\", "{x}y", strings.Repeat("v", 100_000)} {
			ask := func(op Op, value string) Reply {
				replies := make(chan Reply, 1)
				s.Send(Request{Op: op, Key: odd, Value: value, TTL: time.Minute}, func(r Reply) { replies <- r })
				return <-replies
			}
			want(s.t, "acquire", ask(Acquire, odd).Vote, quorum.Granted)
			want(s.t, "holder", ask(Acquire, "other").Holder, odd)
			want(s.t, "extend", ask(Extend, odd).Vote, quorum.Granted)
			want(s.t, "release", ask(Release, odd).Vote, quorum.Granted)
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
			reply := map[bool]string{true: "refused first", false: "refused holder=" + ReadersHold}[i < writerAt]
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
	want(t, "four looks within 400 ms", beforeNextSweep, true)
	s.do("calls exists pttl get -> n=3")
}

// The marks of a waiter read the same in Go and in the scripts, whatever text its holder gives.
func TestMarksOfWaiters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		for _, value := range []string{"v-_", "v~", "v:", "v:#7*8|", "v:a:b"} {
			for marked, marks := range map[string]string{
				value: "0 0", SlotWaiter(value, 10_000): "10000 0", SetWaiter(value, 1): "0 1", SetWaiter(SlotWaiter(value, 3), 2): "3 2",
			} {
				want(s.t, marked+" in Go", fmt.Sprint(Room(marked), SetSize(marked)), marks)
				script := queueLua + "return (slots_of(ARGV[1]) or 0) .. ' ' .. (set_size(ARGV[1]) or 0)"
				want(s.t, marked+" in Lua", s.command("EVAL", script, 0, Waiter(marked, time.Second)), any(marks))
			}
		}
	})
}

// The key of a queue is the same in Go and in the scripts.
func TestQueueKey(t *testing.T) {
	t.Parallel()
	keys := []string{
		"s", "{s}", "s:permit:1", "{s}:permit", "{s}:permit:", "{s}:permit:1", "{s}:permit:12345678901234567890", "{s}:permit:1x",
		"{}:permit:1", "{}{s}:permit:1", "a{s}b:permit:permit:0", "}{s}:permit:1", "{s:permit:1", "{s}\n:permit:1", "{s}permit:1",
		"{s}:permit:1}",
	}
	onBoth(t, func(s *subject) {
		for _, key := range keys {
			want(s.t, key, s.command("EVAL", lua("queuekey")+"return queue_of(KEYS[1])", 1, key), any(QueueKey(key)))
		}
	})
}

func TestKeysOfSlots(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ prefix, name, family string }{
		{"", "s", "s:{s}:permit"},
		{"", "{s}", "{s}:permit"},
		{"lock:", "s", "lock:s:{s}:permit"},
		{"", "a{b}c", "a{b}c:permit"},
		{"", "a{c", "a{c:{a{c}:permit"},
		{"{p}", "s", "{p}s:{s}:permit"},
		{"", "s:permit:3", "s:permit:3:{s:permit:3}:permit"},
		{"", "}s", ""}, {"", "a{}c", ""}, {"{}", "s", ""},
	} {
		if got, ok := SlotsOf(c.prefix, c.name); ok != (c.family != "") || ok && got != c.family {
			t.Errorf("%q, %q: %q, %v", c.prefix, c.name, got, ok)
		}
	}
	for key, slot := range map[string]int{"{s}:permit:1": 1, "{s}:permit:007": 7, "{s}:permit:12345678901234567890": -1} {
		want(t, key, fmt.Sprint(ParseSlot(key)), fmt.Sprint("{s}:permit", slot, true))
	}
	want(t, "waiter", SlotWaiter("v", 2), "v#2")
}

func TestMalformedEpochs(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "x", "|||||", "ab|1|2|3|4", "ab|1|2|3|4|5|6", "AB|1|2|3|4|", "ab|99999999999999999999|2|3|4|", "ab|9223372036854775807|2|3|4|",
	} {
		_, ok := ParseEpoch(text)
		want(t, text+" is read", ok, false)
	}
}
