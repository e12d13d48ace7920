package democmd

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
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/redlock"
)

// withSimulatedDemo calls run with a started 15 s demo on five fake nodes, in simulated time.
func withSimulatedDemo(t *testing.T, run func(*testing.T, *demo)) {
	synctest.Test(t, func(t *testing.T) {
		d := newDemo(Command{Duration: 15 * time.Second, Seed: new(uint64(42)), Workers: 8, TTL: 2 * time.Second})
		d.onLockerEvent(t.Context(), redlock.Event{Kind: redlock.NodeUp, Node: "n2"}) // An event before the start must be harmless.
		d.startClockWithNodesUp([]redlock.NodeState{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}, {Node: "n4"}, {Node: "n5"}})
		run(t, d)
	})
}

// A restarted node does not count as voting until a Locker reports that it votes again. Both Lockers may report that.
func TestQuarantine(t *testing.T) {
	withSimulatedDemo(t, func(t *testing.T, d *demo) {
		// emitAndAssert emits an event after 100 ms. The pattern want is "<state of node 2>; <number of voting nodes>".
		emitAndAssert := func(kind redlock.EventKind, addr, want string) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			d.onLockerEvent(t.Context(), redlock.Event{Kind: kind, Node: addr, Err: errors.New("rests on clocks")})
			clitest.AssertMatches(t, d.nodeLinesLocked(d.now())[1].Render(0, false)+fmt.Sprint("; ", d.votingNodesLocked()), want+"$")
		}
		emitAndAssert(redlock.NodeSettled, "n2", "up; 5")
		d.recordFaultBegan(1, fault.KillEmpty, nil)
		emitAndAssert(redlock.NodeSettled, "n2", "killed +for 0.1s; 4")
		d.recordFaultEnded(1, fault.KillEmpty, nil)
		emitAndAssert(redlock.NodeSettled, "n3", "quarantined  1.9s remaining; 4")
		emitAndAssert(redlock.NodeUp, "n2", "2.0s remaining; 4") // The quarantine begins now.
		emitAndAssert(redlock.NodeUp, "n2", "1.9s remaining; 4") // The report of the second Locker changes nothing.
		d.recordFaultBegan(0, fault.Pause, nil)
		d.recordFaultBegan(2, fault.Cut, nil)
		emitAndAssert(redlock.NodeSettled, "elsewhere", "1.8s remaining; 2")
		emitAndAssert(redlock.NodeSettled, "n2", "up; 3")
		emitAndAssert(redlock.NodeSettled, "n2", "up; 3")
		clitest.AssertMatches(t, d.newPlainLogRenderer()()+fmt.Sprint(d.quarantinesEnded), `partition\n.*quorum lost: 2 of 5 nodes voting, 3 required\n`+
			`.*node 2: voting again 500ms after the restart: rests on clocks\n.*quorum restored: 3 of 5 nodes voting\n1\z`)
	})
}

// Every failure is counted, and an outage is logged only once.
func TestFailuresAreCounted(t *testing.T) {
	withSimulatedDemo(t, func(t *testing.T, d *demo) {
		c := lockAttempt{Record: history.Record{Client: 1, Return: time.Second}, role: rolePlain, names: exclusiveNames[:1]}
		noQuorum := fmt.Errorf("%w; node n1: refused", redlock.ErrNoQuorum)
		for _, err := range []error{nil, redlock.ErrHeld, noQuorum, noQuorum, io.EOF, io.EOF} {
			d.recordGaveUp(c, err)
		}
		d.recordAcquired(c)
		d.recordUnlocked(c, 0, noQuorum)
		d.recordUnlocked(c, 0, redlock.ErrLost)
		var out strings.Builder
		d.printSummary(&display.Page{Out: &out}, leftoverReport{})
		clitest.AssertMatches(t, d.newPlainLogRenderer()()+out.String(),
			`\A.*\n.* w1 failed to acquire a lock after 1.00s: redlock: no quorum\n.* w1 failed to acquire a lock: EOF\n`+
				`.* recovered: w1 acquired "accounts" after a gap of 1.00s\n.* w1 lost "accounts": not renewed in time \(token 0\)\n\n`,
			`^  failed calls  5 .*: 2 without quorum, 1 contended, 2 other errors\n  late releases 1 `, `^  lost locks    1 .*, 1 not renewed`)
	})
}

// fakeLock is a held lock that a fakeLocker has handed out.
type fakeLock struct {
	ctx    context.Context
	until  time.Time
	token  uint64
	unlock func()
}

func (p fakeLock) Context() context.Context { return p.ctx }
func (p fakeLock) Until() time.Time         { return p.until }
func (p fakeLock) Token() uint64            { return p.token }

func (p fakeLock) Err() error {
	if p.ctx.Err() != nil {
		return redlock.ErrLost
	}
	return nil
}

func (p fakeLock) Unlock(context.Context) error {
	defer p.unlock()
	return p.Err()
}

// fakeLocker grants locks without any nodes, and can be configured to violate the lock guarantees.
type fakeLocker struct {
	// capacity is how many holders of each role a name admits, regardless of holders with other roles.
	capacity map[role]int
	// token returns the token of the nth lock. If it is nil, the token is n.
	token func(n uint64) uint64
	// expired makes each lock expire before it is returned.
	expired bool
	// operator enables the simulated operator, who deletes some locks of long holders.
	operator bool
}

// runDemo runs the workers of a demo on fake locks, and returns the demo's exit status and output.
func (p fakeLocker) runDemo(t *testing.T, d *demo) (status int, text string) {
	var mu sync.Mutex
	var n uint64
	var deleteLongHold func()
	semaphores := map[string]chan bool{}
	acquire := func(ctx context.Context, c lockAttempt) (workload.Held, error) {
		key := fmt.Sprint(c.role, c.names)
		mu.Lock()
		semaphore := cmp.Or(semaphores[key], make(chan bool, p.capacity[c.role]))
		semaphores[key] = semaphore
		mu.Unlock()
		select {
		case semaphore <- true:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		time.Sleep(time.Duration(c.Client)) // No two workers acquire at the same instant.
		mu.Lock()
		defer mu.Unlock()
		n++
		held, lose := context.WithCancel(t.Context())
		t.Cleanup(lose)
		lock := fakeLock{ctx: held, until: time.Now().Add(time.Minute), token: n, unlock: sync.OnceFunc(func() { <-semaphore })}
		if p.expired {
			lock.until = time.Now().Add(-1)
		}
		if p.token != nil {
			lock.token = p.token(n)
		}
		if c.role == roleLongHolder {
			deleteLongHold = func() { // Another worker gets the lock before its holder learns of the loss.
				lock.unlock()
				time.AfterFunc(330*time.Millisecond, lose)
			}
		}
		return lock, nil
	}
	force := func(context.Context, string) error {
		mu.Lock()
		defer mu.Unlock()
		deleteLongHold()
		return redlock.ErrNoQuorum // The replies are late, so a retry would delete the next holder's lock.
	}
	if !p.operator {
		force = nil
	}
	d.Duration = time.Second
	if p.capacity[roleLongHolder] > 0 {
		d.Duration = 8 * time.Second
		d.Workers = 1
	}
	d.runWorkers(t.Context(), acquire, force, func(context.Context) {})
	var out strings.Builder
	return d.printSummary(&display.Page{Out: &out}, leftoverReport{}), d.newPlainLogRenderer()() + out.String()
}

// The demo fails if, and only if, a lock admits too many holders or its fencing tokens do not increase.
func TestDemoDetectsBrokenLocks(t *testing.T) {
	const verdictPassed = `^verdict  passed: mutual exclusion held and fencing tokens increased$`
	const verdictOverlap = `^verdict  MUTUAL EXCLUSION VIOLATED$`
	const verdictBadTokens = `^verdict  FENCING TOKENS DID NOT INCREASE$`
	const noOverlaps, someOverlaps = `^  overlaps      0 `, `^  overlaps      [1-9]`
	const twoHoldersEvent = `OVERLAP: w\d+ and w\d+ held "\w+" concurrently for \S+, until \d\.\d+s$`
	oneHolder := map[role]int{rolePlain: 1}
	oneTokenTooLow := func(n uint64) uint64 {
		if n == 20 {
			return 1
		}
		return n
	}
	for name, c := range map[string]struct {
		locker fakeLocker
		// want holds patterns that the output must match. The first one is the verdict.
		want []string
	}{
		"one exclusive holder": {
			locker: fakeLocker{capacity: oneHolder},
			want:   []string{verdictPassed, noOverlaps, `^  tokens        increasing  [1-9]`},
		},
		"several exclusive holders": {
			locker: fakeLocker{capacity: map[role]int{rolePlain: 8}},
			want:   []string{verdictOverlap, someOverlaps, twoHoldersEvent},
		},
		"locks that expire before Lock returns": {
			locker: fakeLocker{capacity: map[role]int{rolePlain: 8}, expired: true},
			want:   []string{verdictPassed, noOverlaps, `increasing  0 compared`},
		},
		"a repeated token": {
			locker: fakeLocker{capacity: oneHolder, token: func(uint64) uint64 { return 7 }},
			want: []string{verdictBadTokens, noOverlaps, `TOKEN: w\d+ acquired "\w+" with token 7 after w\d+ had token 7$`,
				`^  tokens        \d+ violations `},
		},
		"one decreasing token": {
			locker: fakeLocker{capacity: oneHolder, token: oneTokenTooLow},
			want:   []string{verdictBadTokens, `TOKEN: w\d+ acquired "\w+" with token 1 after`, `^  tokens        1 violation `},
		},
		"readers": {
			locker: fakeLocker{capacity: map[role]int{roleReader: 3}},
			want:   []string{verdictPassed, noOverlaps, `^  shared locks  0 +violations in [1-9]\d* reads`},
		},
		"a writer concurrent with readers": {
			locker: fakeLocker{capacity: map[role]int{roleReader: 3, roleWriter: 1}},
			want: []string{verdictOverlap, someOverlaps, `^  shared locks  [1-9]`,
				`OVERLAP: (reader w\d+ and w\d+|w\d+ and reader w\d+) held "catalog" concurrently for `},
		},
		"two permits": {
			locker: fakeLocker{capacity: map[role]int{rolePermit: 2}},
			want:   []string{verdictPassed, noOverlaps, `^  semaphore     0 +violations in [1-9]\d* grants of "uploads" \(2 permits\)`},
		},
		"three permits": {
			locker: fakeLocker{capacity: map[role]int{rolePermit: 3}},
			want: []string{verdictOverlap, someOverlaps, `^  semaphore     [1-9]`,
				`OVERLAP: w\d+ and w\d+ and w\d+ held "uploads" concurrently for `},
		},
		"a multi-lock concurrent with single locks": {
			locker: fakeLocker{capacity: map[role]int{rolePlain: 1, roleTwoNames: 1}},
			want:   []string{verdictOverlap, twoHoldersEvent, `^  multi-locks   [1-9]`},
		},
		"long holders": {
			locker: fakeLocker{capacity: map[role]int{rolePlain: 1, roleLongHolder: 1}},
			want:   []string{verdictPassed, `^  renewed locks [23] `, `^  lost locks    0 `},
		},
		"two concurrent long holders": {
			locker: fakeLocker{capacity: map[role]int{roleLongHolder: 2}},
			want:   []string{verdictOverlap, `held "backup" concurrently`},
		},
		"a force-unlocked lock": {
			locker: fakeLocker{capacity: map[role]int{rolePlain: 1, roleLongHolder: 1}, operator: true},
			want:   []string{verdictPassed, noOverlaps, `force-unlocked 330ms ago \(token \d+\)$`, `^  lost locks    1 +1 deleted by ForceUnlock, 0 not`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSimulatedDemo(t, func(t *testing.T, d *demo) {
				status, text := c.locker.runDemo(t, d)
				wantExit := "exit 1"
				if c.want[0] == verdictPassed {
					wantExit = "exit 0"
				}
				clitest.AssertMatches(t, text+fmt.Sprint("exit ", status), append(c.want, wantExit)...)
			})
		})
	}
}

// A 15 s run with fewer than 75 acquisitions is inconclusive, unless it has found an overlap.
func TestTooFewAcquisitions(t *testing.T) {
	for acquisitions, want := range map[int]int{0: cli.ExitNoResult, 8: cli.ExitNoResult, 74: cli.ExitNoResult, 75: cli.ExitOK} {
		d := demo{elapsed: 15 * time.Second, stats: stats{acquisitionsByRole: [roleCount]int{rolePlain: acquisitions / 2, roleReader: acquisitions - acquisitions/2}}}
		headline, status := d.verdictLocked()
		d.overlaps = 1
		_, overlapped := d.verdictLocked()
		if status != want || overlapped != cli.ExitFailure || (headline.Style == display.Green) != (want == cli.ExitOK) || len(headline.Text) > 70 {
			t.Errorf("%d acquisitions: status %d, %q; with an overlap %d", acquisitions, status, headline.Text, overlapped)
		}
	}
}

// TestFrame renders the screen during an outage, with an overlap. Colour must not be the only carrier of information,
// everything except the events must fit in 80 columns, and server errors must not control the terminal.
func TestFrame(t *testing.T) {
	withSimulatedDemo(t, func(t *testing.T, d *demo) {
		const ms = time.Millisecond
		for i := range 60 {
			d.addAcquisition(time.Duration(i*i)*ms, 2*ms)
			d.logfLocked(display.Red, "%s", strings.Repeat("long ", 40))
		}
		time.Sleep(4 * time.Second)
		d.recordFaultBegan(1, fault.KillEmpty, nil)
		d.recordFaultEnded(2, fault.KillEmpty, nil)
		d.recordFaultBegan(3, fault.Slow, nil)
		d.recordFaultBegan(4, fault.Cut, nil)
		d.logfLocked(display.Red, "ERR \x1b[2Jgone\r\nnext\u009b31m%s", strings.Repeat(" long", 40))
		time.Sleep(500 * ms)
		*d.statusByName["accounts"] = nameStatus{
			expectedExpiryByWorker: map[int]time.Duration{3: 5500 * ms}, lastWorker: 3, acquisitions: 1234, lastToken: 1795349074204255,
		}
		*d.statusByName["invoices"] = nameStatus{expectedExpiryByWorker: map[int]time.Duration{5: d.now()}, lastWorker: 5, acquisitions: 7}
		*d.statusByName["orders"] = nameStatus{expectedExpiryByWorker: map[int]time.Duration{1: 5000 * ms, 8: 5000 * ms}, lastWorker: 8, lastToken: 12}
		d.waiting = 5
		d.acquisitionsByRole[rolePlain] = 60
		d.overlaps = 1
		d.tokenViolations = 2
		d.renewedHolds = 4
		d.lostLocks = 3

		plain, coloured := d.renderFullScreen(&display.Page{Width: 80}, 24), d.renderFullScreen(&display.Page{Width: 80, Colour: true}, 24)
		if got := clitest.StripEscapes(coloured) + "\n"; got != clitest.ReadFile("testdata/demo.frame") {
			t.Errorf("the frame differs from testdata/demo.frame:\n%s", got)
		}
		if !strings.Contains(coloured, "\x1b[32m") || plain != regexp.MustCompile("\x1b\\[[0-9;]*m").ReplaceAllString(coloured, "") {
			t.Errorf("with colours:\n%q\nwithout:\n%q", coloured, plain)
		}
		for _, size := range [][2]int{{120, 32}, {80, 200}, {40, 10}, {300, 50}, {1, 1}} {
			text := clitest.StripEscapes(d.renderFullScreen(&display.Page{Width: size[0]}, size[1]))
			if strings.Count(text, "\n") >= size[1] || regexp.MustCompile(fmt.Sprintf(".{%d}", size[0]+1)).MatchString(text) {
				t.Errorf("does not fit into %v:\n%s", size, text)
			}
		}
	})
}

// Availability counts only complete 100 ms intervals. Times are in milliseconds. Each expected value lists the
// intervals with an acquisition, all intervals, and the percentage.
func TestAvailability(t *testing.T) {
	var s stats
	for _, at := range []time.Duration{10, 20, 130, 450, 460, 700} {
		s.addAcquisition(at*time.Millisecond, time.Millisecond)
	}
	for at, want := range map[time.Duration]string{0: "0 0 0", 700: "3 7 42.8", 799: "3 7 42.8", 800: "4 8 50", 1000: "4 10 40"} {
		if got := fmt.Sprint(s.availability(at * time.Millisecond)); got != want || s.longestAcquisitionGap != 320*time.Millisecond {
			t.Errorf("after %d ms: %s, want %s; the longest gap is %v", at, got, want, s.longestAcquisitionGap)
		}
	}
}
