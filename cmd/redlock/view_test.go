package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// TestFrame is a moment in an outage, with an overlap planted. Nothing is told by colour alone,
// and 80 columns are enough for all but the events. What a server says there cannot steer the terminal.
func TestFrame(t *testing.T) {
	stage(t, func(t *testing.T, b *board) {
		const ms = time.Millisecond
		for i := range 60 {
			b.acquire(time.Duration(i*i)*ms, 2*ms)
			b.tell(red, "%s", strings.Repeat("long ", 40))
		}
		time.Sleep(4 * time.Second)
		_ = errors.Join(b.struck(1, fault.KillEmpty, false, nil), b.struck(2, fault.KillEmpty, true, nil),
			b.struck(3, fault.Slow, false, nil), b.struck(4, fault.Cut, false, nil))
		b.tell(red, "ERR \x1b[2Jgone\r\nnext\u009b31m%s", strings.Repeat(" long", 40))
		time.Sleep(500 * ms)
		*b.names["accounts"] = nameState{map[int]time.Duration{3: 5500 * ms}, 3, 1234, 1795349074204255}
		*b.names["invoices"] = nameState{map[int]time.Duration{5: b.now()}, 5, 7, 0}
		*b.names["orders"] = nameState{map[int]time.Duration{1: 5000 * ms, 8: 5000 * ms}, 8, 0, 12}
		b.waiting, b.took[asOne], b.overlaps, b.falls, b.renewed, b.lost = 5, 60, 1, 2, 4, 3

		plain, coloured := b.live(&page{width: 80}, 24), b.live(&page{width: 80, colour: true}, 24)
		if got := escapes.ReplaceAllString(coloured, "") + "\n"; got != read("testdata/demo.frame") {
			t.Errorf("not as testdata/demo.frame:\n%s", got)
		}
		if !strings.Contains(coloured, "\x1b[32m") || plain != regexp.MustCompile("\x1b\\[[0-9;]*m").ReplaceAllString(coloured, "") {
			t.Errorf("with colours:\n%q\nwithout:\n%q", coloured, plain)
		}
		for _, size := range [][2]int{{120, 32}, {80, 200}, {40, 10}, {300, 50}, {1, 1}} {
			text := escapes.ReplaceAllString(b.live(&page{width: size[0]}, size[1]), "")
			if strings.Count(text, "\n") >= size[1] || regexp.MustCompile(fmt.Sprintf(".{%d}", size[0]+1)).MatchString(text) {
				t.Errorf("does not fit into %v:\n%s", size, text)
			}
		}
	})
}

// TestAvailability: a slot that is not over does not count.
func TestAvailability(t *testing.T) {
	var s stats
	for _, at := range []time.Duration{10, 20, 130, 450, 460, 700} {
		s.acquire(at*time.Millisecond, time.Millisecond)
	}
	for at, want := range map[time.Duration]string{0: "0 0 0", 700: "3 7 42.8", 799: "3 7 42.8", 800: "4 8 50", 1000: "4 10 40"} {
		if got := fmt.Sprint(s.available(at * time.Millisecond)); got != want || s.longest != 320*time.Millisecond {
			t.Errorf("after %d ms: %s, want %s; the longest gap is %v", at, got, want, s.longest)
		}
	}
}

func TestNumbers(t *testing.T) {
	got := []string{short(0), short(1500 * time.Microsecond), short(12*time.Millisecond + 1), short(1310 * time.Millisecond),
		short(90 * time.Second), count(0), count(999), count(1000), count(1234567)}
	wantAll(t, strings.Join(got, " "), `^0\.0ms 1\.5ms 12ms 1\.31s 1m30s 0 999 1,000 1,234,567$`)
}
