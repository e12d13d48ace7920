package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// stage is the board of a demo of 15 s on five nodes, in simulated time.
func stage(t *testing.T, play func(*testing.T, *board)) {
	synctest.Test(t, func(t *testing.T) {
		b := newBoard(demoCmd{Duration: 15 * time.Second, Seed: new(uint64(42)), Workers: 8, TTL: 2 * time.Second})
		b.heard(t.Context(), redlock.Event{Kind: redlock.NodeUp, Node: "n2"}) // before there are nodes
		b.begin([]redlock.NodeState{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}, {Node: "n4"}, {Node: "n5"}})
		play(t, b)
	})
}

// TestQuarantine: a node that restarted is not counted until the library says
// that it votes again, which either Locker may say, or both.
func TestQuarantine(t *testing.T) {
	stage(t, func(t *testing.T, b *board) {
		hear := func(kind redlock.EventKind, addr, want string) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			b.heard(t.Context(), redlock.Event{Kind: kind, Node: addr, Err: errors.New("rests on clocks")})
			wantAll(t, b.nodeLines(b.now())[1].render(0, false)+fmt.Sprint("; ", b.voting()), want+"$")
		}
		hear(redlock.NodeSettled, "n2", "up; 5")
		_ = b.struck(1, fault.KillEmpty, false, nil)
		hear(redlock.NodeSettled, "n2", "killed +for 0.1s; 4")
		_ = b.struck(1, fault.KillEmpty, true, nil)
		hear(redlock.NodeSettled, "n3", "quarantined  another 1.9s; 4")
		hear(redlock.NodeUp, "n2", "another 2.0s; 4") // it begins now
		hear(redlock.NodeUp, "n2", "another 1.9s; 4") // the other Locker, too late to matter
		_, _ = b.struck(0, fault.Pause, false, nil), b.struck(2, fault.Cut, false, nil)
		hear(redlock.NodeSettled, "elsewhere", "another 1.8s; 2")
		hear(redlock.NodeSettled, "n2", "up; 3")
		hear(redlock.NodeSettled, "n2", "up; 3")
		wantAll(t, b.plainly()()+fmt.Sprint(b.settled), `cut off\n.*quorum lost: 2 of 5 nodes vote, 3 needed\n`+
			`.*node 2: votes again, 500ms after the restart: rests on clocks\n.*quorum back: 3 of 5 nodes vote\n1\z`)
	})
}

// TestSetbacks: all are counted, and an outage is told once.
func TestSetbacks(t *testing.T) {
	stage(t, func(t *testing.T, b *board) {
		c := claim{history.Record{Client: 1, Return: time.Second}, asOne, names[:1]}
		silent := fmt.Errorf("%w; node n1: refused", redlock.ErrNoQuorum)
		for _, err := range []error{nil, redlock.ErrHeld, silent, silent, io.EOF, io.EOF} {
			b.gaveUp(c, err)
		}
		b.got(c)
		b.unlocked(c, 0, silent)
		b.unlocked(c, 0, redlock.ErrLost)
		var out strings.Builder
		b.verdict(&page{out: &out}, span{}, "")
		wantAll(t, b.plainly()()+out.String(), `\A.*\n.* w1 gave up on "accounts" after 1.00s: redlock: no quorum\n.* w1, "accounts": EOF\n`+
			`.* recovered: w1 got "accounts", 1.00s after the last acquisition\n.* lock lost: w1, .*, not renewed in time\n\n`,
			`^  gave up       5 .*: 2 no quorum, 1 held by another, 2 other errors\n  late releases 1 `, `^  losses        1 .*, 1 not renewed`)
	})
}

// planted is a lock that a test has made up.
type planted struct {
	ctx    context.Context
	until  time.Time
	token  uint64
	unlock func()
}

func (p planted) Context() context.Context { return p.ctx }
func (p planted) Until() time.Time         { return p.until }
func (p planted) Token() uint64            { return p.token }
func (p planted) Err() error               { return when(p.ctx.Err() == nil, nil, redlock.ErrLost) }

func (p planted) Unlock(context.Context) error {
	defer p.unlock()
	return p.Err()
}

// plant is how they are given out.
type plant struct {
	room     map[way]int           // how many each way lets in on a name, whatever the other ways do
	token    func(n uint64) uint64 // of the nth
	expired  bool                  // before they are returned
	operator bool                  // deletes some of those of keepers
}

// play has the workers of a demo take them, and returns all that it prints.
func (p plant) play(t *testing.T, b *board) (status int, text string) {
	var mu sync.Mutex
	var n uint64
	var deleted func() // the last lock of a keeper
	places := map[string]chan bool{}
	take := func(ctx context.Context, c claim) (workload.Held, error) {
		key := fmt.Sprint(c.way, c.names)
		mu.Lock()
		place := cmp.Or(places[key], make(chan bool, p.room[c.way]))
		places[key] = place
		mu.Unlock()
		select {
		case place <- true:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		time.Sleep(time.Duration(c.Client)) // no two at the same instant
		mu.Lock()
		defer mu.Unlock()
		n++
		held, lose := context.WithCancel(t.Context())
		t.Cleanup(lose)
		k := planted{held, time.Now().Add(when(p.expired, -1, time.Minute)), n, sync.OnceFunc(func() { <-place })}
		if p.token != nil {
			k.token = p.token(n)
		}
		if c.way == asKeeper {
			deleted = func() { // another has it before the holder is told
				k.unlock()
				time.AfterFunc(330*time.Millisecond, lose)
			}
		}
		return k, nil
	}
	force := func(context.Context, string) error {
		mu.Lock()
		defer mu.Unlock()
		deleted()
		return redlock.ErrNoQuorum // the answers are late: a second try would delete the lock of the next holder
	}
	if b.Duration = time.Second; p.room[asKeeper] > 0 {
		b.Duration, b.Workers = 8*time.Second, 1
	}
	b.work(t.Context(), take, when(p.operator, force, nil), func(context.Context) {})
	var out strings.Builder
	return b.verdict(&page{out: &out}, span{}, ""), b.plainly()() + out.String()
}

// TestPlanted shows that the demo fails for each kind of lock that lets one too many in, or
// whose tokens do not rise, and only then.
func TestPlanted(t *testing.T) {
	const fine, crowded, fallen = `^verdict  no lock had a holder too many, tokens rose$`, `^verdict  A LOCK HAD A HOLDER TOO MANY$`,
		`^verdict  TOKENS DID NOT RISE$`
	const none, several = `^  overlaps      0 `, `^  overlaps      [1-9]`
	const two = `OVERLAP: w\d+ and w\d+ held "\w+" at once for \S+, until \d\.\d+s$`
	alone := map[way]int{asOne: 1}
	for what, c := range map[string]struct {
		plant
		says []string // the verdict first
	}{
		"one at a time":                  {plant{room: alone}, []string{fine, none, `^  tokens        rising     [1-9]`}},
		"everybody":                      {plant{room: map[way]int{asOne: 8}}, []string{crowded, several, two}},
		"over before they were returned": {plant{room: map[way]int{asOne: 8}, expired: true}, []string{fine, none, `rising     0,`}},
		"the same token": {plant{room: alone, token: func(uint64) uint64 { return 7 }},
			[]string{fallen, none, `TOKEN: w\d+ got "\w+" with 7, after w\d+ with 7$`, `^  tokens        \d+ violations `}},
		"one too low": {plant{room: alone, token: func(n uint64) uint64 { return when(n == 20, 1, n) }},
			[]string{fallen, `TOKEN: w\d+ got "\w+" with 1, after`, `^  tokens        1 violation `}},
		"readers": {plant{room: map[way]int{asReader: 3}}, []string{fine, none, `^  readers       0 +beside a writer; [1-9]`}},
		"a writer beside readers": {plant{room: map[way]int{asReader: 3, asWriter: 1}}, []string{crowded, several, `^  readers       [1-9]`,
			`OVERLAP: (reader w\d+ and w\d+|w\d+ and reader w\d+) held "catalog" at once for `}},
		"two permits": {plant{room: map[way]int{asPermit: 2}}, []string{fine, none, `^  permits       0 +beyond the 2 of "uploads"; [1-9]`}},
		"three permits": {plant{room: map[way]int{asPermit: 3}},
			[]string{crowded, several, `^  permits       [1-9]`, `OVERLAP: w\d+ and w\d+ and w\d+ held "uploads" at once for `}},
		"a pair beside others": {plant{room: map[way]int{asOne: 1, asPair: 1}}, []string{crowded, two, `^  pairs         [1-9]`}},
		"keepers": {plant{room: map[way]int{asOne: 1, asKeeper: 1}},
			[]string{fine, `^  renewed holds [23] `, `^  losses        0 `}},
		"two keepers": {plant{room: map[way]int{asKeeper: 2}}, []string{crowded, `held "backup" at once`}},
		"what an operator deleted": {plant{room: map[way]int{asOne: 1, asKeeper: 1}, operator: true},
			[]string{fine, none, `told 330ms after ForceUnlock$`, `^  losses        1 +1 told after ForceUnlock, 0 not`}},
	} {
		t.Run(what, func(t *testing.T) {
			stage(t, func(t *testing.T, b *board) {
				status, text := c.play(t, b)
				wantAll(t, text+fmt.Sprint("exit ", status), append(c.says, when(c.says[0] == fine, "exit 0", "exit 1"))...)
			})
		})
	}
}

// TestTooLittle: eight locks in a quarter of a minute show nothing, however they went.
func TestTooLittle(t *testing.T) {
	for tried, want := range map[int]int{0: exitNothing, 8: exitNothing, 74: exitNothing, 75: exitOK} {
		b := board{elapsed: 15 * time.Second, stats: stats{took: [ways]int{asOne: tried / 2, asReader: tried - tried/2}}}
		headline, status := b.headline()
		b.overlaps = 1
		_, overlapped := b.headline()
		if status != want || overlapped != exitBroken || (headline.style == green) != (want == exitOK) || len(headline.text) > 70 {
			t.Errorf("%d acquisitions: status %d, %q; with an overlap %d", tried, status, headline.text, overlapped)
		}
	}
}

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
