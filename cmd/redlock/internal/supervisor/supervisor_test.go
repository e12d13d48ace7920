//go:build unix

package supervisor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
)

// fixture is a supervisor with a job that only records what is done to it. Its locks end
// after 10 s, the grace is 2 s and at least 1 s, and the job is killed 200 ms before the end at the latest.
type fixture struct {
	*supervisor
	updates    chan Update
	ownSignals chan os.Signal
	alarm      *alarm
	events     chan os.Signal
	done       chan struct{}
	began      time.Time

	mu         sync.Mutex
	state      proctree.State
	suspended  time.Duration
	killsToEnd int
	log        []string
}

func newFixture() *fixture {
	spec := Spec{OwnGroup: true, ValidUntil: 10 * time.Second, Grace: 2 * time.Second, LeastGrace: time.Second,
		KillMargin: 200 * time.Millisecond}
	f := &fixture{
		supervisor: newSupervisor(spec, make(chan string)), // Nobody reads the notices.
		updates:    make(chan Update),
		ownSignals: make(chan os.Signal),
		alarm:      newAlarm(),
		events:     make(chan os.Signal, 1),
		done:       make(chan struct{}),
		began:      time.Now(),
		state:      proctree.State{Running: true},
		killsToEnd: 1,
	}
	f.processes = f
	f.supervisor.now = f.now
	return f
}

func (f *fixture) now() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.began) + f.suspended
}

func (f *fixture) Changed() <-chan os.Signal { return f.events }

func (f *fixture) Poll() proctree.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fixture) Signal(n syscall.Signal, parts proctree.Part) {
	if n == syscall.SIGCONT || parts == 0 {
		return
	}
	names := map[proctree.Part]string{
		proctree.WholeJob:        "all",
		proctree.GroupAndCommand: "group",
		proctree.DetachedCommand: "command",
		proctree.DetachedOthers:  "others",

		proctree.CommandOnly:                      "command only",
		proctree.WholeJob &^ proctree.CommandOnly: "descendants",
	}
	f.log = append(f.log, fmt.Sprint(f.now(), " ", n, " ", names[parts]))
}

func (f *fixture) Kill() {
	f.log = append(f.log, fmt.Sprint(f.now(), " killed"))
	f.killsToEnd--
	if f.killsToEnd == 0 {
		f.setState(proctree.State{CommandEnded: true})
	}
}

func (f *fixture) setState(state proctree.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	chans.TrySend[os.Signal](f.events, syscall.SIGCHLD)
}

// endCommand ends the command, which leaves other processes behind.
func (f *fixture) endCommand(by syscall.Signal) {
	f.setState(proctree.State{Running: true, CommandEnded: true, EndedBy: by})
}

func TestSupervisor(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		commandOnly bool
		play        func(*fixture)
		want        []string
		expired     bool
	}{
		"without news the job ends before its locks": {
			play:    func(*fixture) {},
			want:    []string{"8s terminated all", "9.8s killed"},
			expired: true,
		},
		"the latest Until counts": {
			play: func(f *fixture) {
				f.updates <- Update{ValidUntil: 20 * second}
				f.updates <- Update{ValidUntil: second}
			},
			want:    []string{"18s terminated all", "19.8s killed"},
			expired: true,
		},
		"a postponement delays only SIGTERM": {
			play:    func(f *fixture) { f.updates <- Update{PostponedUntil: 8500 * time.Millisecond} },
			want:    []string{"8.5s terminated all", "9.8s killed"},
			expired: true,
		},
		"a postponement leaves the least grace": {
			play:    func(f *fixture) { f.updates <- Update{PostponedUntil: time.Hour} },
			want:    []string{"9s terminated all", "9.8s killed"},
			expired: true,
		},
		"a postponement does not save a job whose lock is lost": {
			play: func(f *fixture) {
				f.updates <- Update{PostponedUntil: time.Hour}
				f.updates <- Update{LockLost: true}
			},
			want: []string{"0s terminated all", "2s killed"},
		},
		"a lock that is lost early leaves the grace": {
			play: func(f *fixture) {
				time.Sleep(second)
				f.updates <- Update{LockLost: true}
			},
			want: []string{"1s terminated all", "3s killed"},
		},
		"a machine that wakes after Until leaves none": {
			play: func(f *fixture) {
				f.mu.Lock()
				f.suspended = time.Hour
				f.mu.Unlock()
				f.alarm.ring()
			},
			want:    []string{"1h0m0s killed"},
			expired: true,
		},
		"without redlock the job is killed until nothing is left": {
			play: func(f *fixture) {
				f.killsToEnd = 3
				close(f.updates)
			},
			want: []string{"0s killed", "1ms killed", "2ms killed"},
		},
		"what a finished command leaves behind goes on": {
			play: func(f *fixture) { f.endCommand(0) },
		},
		"unless a signal for all comes a moment later": {
			play: func(f *fixture) {
				f.endCommand(0)
				time.Sleep(55 * time.Millisecond)
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(200 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGTERM}
			},
			want: []string{"2.1s killed"},
		},
		"Ctrl-C is not repeated, and other groups get SIGTERM when the command has ended": {
			play: func(f *fixture) {
				f.endCommand(syscall.SIGINT)
				time.Sleep(5 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGINT}
				f.updates <- Update{GroupSignal: syscall.SIGINT}
			},
			want: []string{"100ms interrupt command", "100ms terminated others", "1.1s terminated group", "2.1s killed"},
		},
		"two signals at once, as from timeout(1), are passed on as one": {
			play: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(25 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(second)
				f.setState(proctree.State{CommandEnded: true})
			},
			want: []string{"100ms terminated all"},
		},
		"an earlier signal for all does not hide a later one for redlock": {
			play: func(f *fixture) {
				f.ownSignals <- syscall.SIGHUP
				f.updates <- Update{Signal: syscall.SIGHUP}
				time.Sleep(second + 5*time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGHUP}
				time.Sleep(second)
				f.setState(proctree.State{CommandEnded: true})
			},
			want: []string{"1.105s hangup group"},
		},
		"a signal for the supervisor alone is passed on, and one that redlock got first is not": {
			play: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGINT}
				f.ownSignals <- syscall.SIGINT
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(2 * second)
				f.setState(proctree.State{CommandEnded: true})
			},
			want: []string{"1.1s terminated all"},
		},
		"command scope: a lost lock ends the whole job": {
			commandOnly: true,
			play:        func(f *fixture) { f.updates <- Update{LockLost: true} },
			want:        []string{"0s terminated all", "2s killed"},
		},
		"command scope: expiry during shutdown does not repeat the command's SIGTERM": {
			commandOnly: true,
			play:        func(f *fixture) { f.updates <- Update{Signal: syscall.SIGTERM} },
			want:        []string{"100ms terminated command only", "8s terminated descendants", "9.8s killed"},
			expired:     true,
		},
		"command scope: descendants that outlive the command get the full grace": {
			commandOnly: true,
			play: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(5 * second)
				f.endCommand(0)
			},
			want: []string{"100ms terminated command only", "5.1s terminated descendants", "7.1s killed"},
		},
		"command scope: only job control reaches the descendants": {
			commandOnly: true,
			play: func(f *fixture) {
				for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGWINCH, syscall.SIGTSTP} {
					f.updates <- Update{Signal: sig}
					time.Sleep(second)
				}
				f.setState(proctree.State{CommandEnded: true})
			},
			want: []string{
				"100ms hangup command only", "1.1s interrupt command only", "2.1s quit command only",
				"3s " + syscall.SIGWINCH.String() + " command only", "4s " + syscall.SIGTSTP.String() + " all",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture()
				f.spec.ForwardToCommandOnly = c.commandOnly
				go func() {
					defer close(f.done)
					f.run(f.updates, f.ownSignals, f.alarm)
				}()
				synctest.Wait()
				c.play(f)
				<-f.done
				if !slices.Equal(f.log, c.want) || f.outcome.Expired != c.expired {
					t.Errorf("expired: %v\n%s\nwant %v\n%s", f.outcome.Expired, strings.Join(f.log, "\n"), c.expired, strings.Join(c.want, "\n"))
				}
			})
		})
	}
}

func TestSupervisorStartsNoJobOnAnExpiringLock(t *testing.T) {
	s := newSupervisor(Spec{Path: "/no/such/command", ValidUntil: Now() + time.Second, Grace: time.Second}, nil)
	if s.startJob(nil) || s.outcome != (Outcome{Expired: true}) {
		t.Errorf("%+v", s.outcome)
	}
}

func TestATenthOfTheGraceIsKeptForTheKilling(t *testing.T) {
	spec := Spec{ValidUntil: time.Hour, Grace: 12 * time.Minute, LeastGrace: 4 * time.Second, KillMargin: time.Second}
	for left, want := range map[time.Duration]time.Duration{spec.Grace: 72 * time.Second, spec.LeastGrace: spec.KillMargin} {
		s := newSupervisor(spec, nil)
		s.phaseBegan = spec.ValidUntil - left
		if got := spec.ValidUntil - s.killAt(); got != want {
			t.Errorf("SIGTERM %v before the end: SIGKILL %v before it, want %v", left, got, want)
		}
	}
}

func TestDirectSignalCountsAsDelivered(t *testing.T) {
	for sig, want := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGHUP: false} {
		s := newSupervisor(Spec{}, nil)
		s.handleOwnSignal(sig)
		if s.outcome.StopDelivered != want {
			t.Errorf("%v: StopDelivered is %v, want %v", sig, s.outcome.StopDelivered, want)
		}
	}
}
