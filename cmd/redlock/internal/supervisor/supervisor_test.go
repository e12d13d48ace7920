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
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

// fixture is a supervisor with a fake job that records the signals it receives.
type fixture struct {
	*supervisor
	updates    chan Update
	ownSignals chan os.Signal
	alarm      *alarm
	events     chan os.Signal
	done       chan struct{}
	began      time.Time

	mu             sync.Mutex
	state          proctree.State
	suspended      time.Duration
	killsUntilExit int
	sentSignals    []string
}

func newFixture() *fixture {
	spec := Spec{OwnGroup: true, ValidUntil: 10 * time.Second, Grace: 2 * time.Second, LeastGrace: time.Second,
		KillMargin: 200 * time.Millisecond}
	f := &fixture{
		supervisor:     newSupervisor(spec, make(chan string)), // Nobody reads the notices.
		updates:        make(chan Update),
		ownSignals:     make(chan os.Signal),
		alarm:          newAlarm(),
		events:         make(chan os.Signal, 1),
		done:           make(chan struct{}),
		began:          time.Now(),
		state:          proctree.State{Running: true},
		killsUntilExit: 1,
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

func (f *fixture) PIDs() []int { return []int{11, 12, 13, 14, 15, 16, 17} }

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
	f.sentSignals = append(f.sentSignals, fmt.Sprint(f.now(), " ", n, " ", names[parts]))
}

func (f *fixture) Kill() {
	f.sentSignals = append(f.sentSignals, fmt.Sprint(f.now(), " killed"))
	f.killsUntilExit--
	if f.killsUntilExit == 0 {
		f.setState(proctree.State{CommandEnded: true})
	}
}

func (f *fixture) setState(state proctree.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	chans.TrySend[os.Signal](f.events, syscall.SIGCHLD)
}

// endCommand simulates the exit of the command while its descendants keep running. Signal 0 means a normal exit.
func (f *fixture) endCommand(by syscall.Signal) {
	f.setState(proctree.State{Running: true, CommandEnded: true, EndedBy: by})
}

// Each case runs a supervisor in simulated time. The locks expire after 10 s, the grace period is 2 s (at least 1 s
// after a postponement), and SIGKILL comes at least 200 ms before the expiry.
func TestSupervisor(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		commandOnly bool
		scenario    func(*fixture)
		// wantSignals lists "<time> <signal> <recipients>", where "terminated" is SIGTERM. "killed" is SIGKILL for the
		// whole job. The recipients "command" and "others" are processes that have left the job's process group.
		wantSignals []string
		wantExpired bool
	}{
		"without renewals the job is killed before its locks expire": {
			scenario:    func(*fixture) {},
			wantSignals: []string{"8s terminated all", "9.8s killed"},
			wantExpired: true,
		},
		"an earlier expiry does not replace a later one": {
			scenario: func(f *fixture) {
				f.updates <- Update{ValidUntil: 20 * second}
				f.updates <- Update{ValidUntil: second}
			},
			wantSignals: []string{"18s terminated all", "19.8s killed"},
			wantExpired: true,
		},
		"a postponement delays only SIGTERM": {
			scenario:    func(f *fixture) { f.updates <- Update{PostponedUntil: 8500 * time.Millisecond} },
			wantSignals: []string{"8.5s terminated all", "9.8s killed"},
			wantExpired: true,
		},
		"a postponement leaves the minimum grace period": {
			scenario:    func(f *fixture) { f.updates <- Update{PostponedUntil: time.Hour} },
			wantSignals: []string{"9s terminated all", "9.8s killed"},
			wantExpired: true,
		},
		"a postponement does not save a job whose lock is lost": {
			scenario: func(f *fixture) {
				f.updates <- Update{PostponedUntil: time.Hour}
				f.updates <- Update{LockLost: true}
			},
			wantSignals: []string{"0s terminated all", "2s killed"},
		},
		"a lock that is lost early allows the full grace period": {
			scenario: func(f *fixture) {
				time.Sleep(second)
				f.updates <- Update{LockLost: true}
			},
			wantSignals: []string{"1s terminated all", "3s killed"},
		},
		"the job is killed immediately if the machine resumes after the expiry": {
			scenario: func(f *fixture) {
				f.mu.Lock()
				f.suspended = time.Hour
				f.mu.Unlock()
				f.alarm.ring()
			},
			wantSignals: []string{"1h0m0s killed"},
			wantExpired: true,
		},
		"if redlock dies, SIGKILL is repeated until no process remains": {
			scenario: func(f *fixture) {
				f.killsUntilExit = 3
				close(f.updates)
			},
			wantSignals: []string{"0s killed", "1ms killed", "2ms killed"},
		},
		"descendants keep running after the command exits normally": {
			scenario: func(f *fixture) { f.endCommand(0) },
		},
		"descendants are killed if every process is signalled just after the command exits": {
			scenario: func(f *fixture) {
				f.endCommand(0)
				time.Sleep(55 * time.Millisecond)
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(200 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGTERM}
			},
			wantSignals: []string{"2.1s killed"},
		},
		"Ctrl-C is not repeated, and other groups get SIGTERM when the command has ended": {
			scenario: func(f *fixture) {
				f.endCommand(syscall.SIGINT)
				time.Sleep(5 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGINT}
				f.updates <- Update{GroupSignal: syscall.SIGINT}
			},
			wantSignals: []string{"100ms interrupt command", "100ms terminated others", "1.1s terminated group", "2.1s killed"},
		},
		"two signals in quick succession, as from timeout(1), are forwarded once": {
			scenario: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(25 * time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(second)
				f.setState(proctree.State{CommandEnded: true})
			},
			wantSignals: []string{"100ms terminated all"},
		},
		"a signal to every process does not suppress a later signal to redlock alone": {
			scenario: func(f *fixture) {
				f.ownSignals <- syscall.SIGHUP
				f.updates <- Update{Signal: syscall.SIGHUP}
				time.Sleep(second + 5*time.Millisecond)
				f.updates <- Update{Signal: syscall.SIGHUP}
				time.Sleep(second)
				f.setState(proctree.State{CommandEnded: true})
			},
			wantSignals: []string{"1.105s hangup group"},
		},
		"a signal to the supervisor is forwarded only if redlock did not receive it too": {
			scenario: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGINT}
				f.ownSignals <- syscall.SIGINT
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(2 * second)
				f.setState(proctree.State{CommandEnded: true})
			},
			wantSignals: []string{"1.1s terminated all"},
		},
		"command scope: a lost lock ends the whole job": {
			commandOnly: true,
			scenario:    func(f *fixture) { f.updates <- Update{LockLost: true} },
			wantSignals: []string{"0s terminated all", "2s killed"},
		},
		"command scope: expiry during shutdown does not repeat the command's SIGTERM": {
			commandOnly: true,
			scenario:    func(f *fixture) { f.updates <- Update{Signal: syscall.SIGTERM} },
			wantSignals: []string{"100ms terminated command only", "8s terminated descendants", "9.8s killed"},
			wantExpired: true,
		},
		"command scope: descendants that outlive the command get the full grace": {
			commandOnly: true,
			scenario: func(f *fixture) {
				f.updates <- Update{Signal: syscall.SIGTERM}
				time.Sleep(5 * second)
				f.endCommand(0)
			},
			wantSignals: []string{"100ms terminated command only", "5.1s terminated descendants", "7.1s killed"},
		},
		"command scope: only job control reaches the descendants": {
			commandOnly: true,
			scenario: func(f *fixture) {
				for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGWINCH, syscall.SIGTSTP} {
					f.updates <- Update{Signal: sig}
					time.Sleep(second)
				}
				f.setState(proctree.State{CommandEnded: true})
			},
			wantSignals: []string{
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
				c.scenario(f)
				<-f.done
				if !slices.Equal(f.sentSignals, c.wantSignals) || f.outcome.Expired != c.wantExpired {
					t.Errorf("expired: %v\n%s\nwant %v\n%s", f.outcome.Expired, strings.Join(f.sentSignals, "\n"), c.wantExpired, strings.Join(c.wantSignals, "\n"))
				}
			})
		})
	}
}

func TestSupervisorStartsNoJobOnAnExpiringLock(t *testing.T) {
	s := newSupervisor(Spec{Path: "/no/such/command", ValidUntil: Now() + time.Second, Grace: time.Second}, nil)
	if s.startJob(nil) || s.outcome != (Outcome{Expired: true}) {
		t.Errorf("got outcome %+v, want an expired job that never started", s.outcome)
	}
}

func TestKillMarginIsAtLeastATenthOfTheGracePeriod(t *testing.T) {
	spec := Spec{ValidUntil: time.Hour, Grace: 12 * time.Minute, LeastGrace: 4 * time.Second, KillMargin: time.Second}
	for left, want := range map[time.Duration]time.Duration{spec.Grace: 72 * time.Second, spec.LeastGrace: spec.KillMargin} {
		s := newSupervisor(spec, nil)
		s.phaseBegan = spec.ValidUntil - left
		if got := spec.ValidUntil - s.killAt(); got != want {
			t.Errorf("SIGTERM %v before the end: SIGKILL %v before it, want %v", left, got, want)
		}
	}
}

// A SIGTERM that the supervisor receives is assumed to have reached the job too. SIGHUP is not a request to stop.
func TestDirectSignalCountsAsDelivered(t *testing.T) {
	for sig, want := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGHUP: false} {
		s := newSupervisor(Spec{}, nil)
		s.handleOwnSignal(sig)
		if s.outcome.StopDelivered != want {
			t.Errorf("%v: StopDelivered is %v, want %v", sig, s.outcome.StopDelivered, want)
		}
	}
}
