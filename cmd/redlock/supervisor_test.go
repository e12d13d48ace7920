//go:build unix

package main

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
)

// supervised is a supervisor with a job that only records what is done to it. Its locks end
// after 10 s, the grace is 2 s, and the job is killed 200 ms before the end at the latest.
type supervised struct {
	*supervisor
	orders     chan jobOrder
	ownSignals chan os.Signal
	wake       *alarm
	events     chan os.Signal
	done       chan struct{}
	began      time.Time

	mu         sync.Mutex
	state      jobState
	suspended  time.Duration
	killsToEnd int
	log        []string
}

func newSupervised() *supervised {
	spec := jobSpec{OwnGroup: true, Until: 10 * time.Second, Grace: 2 * time.Second, KillMargin: 200 * time.Millisecond}
	f := &supervised{
		supervisor: newSupervisor(spec, make(chan string)), // Nobody reads the notices.
		orders:     make(chan jobOrder),
		ownSignals: make(chan os.Signal),
		wake:       newAlarm(),
		events:     make(chan os.Signal, 1),
		done:       make(chan struct{}),
		began:      time.Now(),
		state:      jobState{running: true},
		killsToEnd: 1,
	}
	f.procs = f
	f.clock = f.now
	return f
}

func (f *supervised) now() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.began) + f.suspended
}

func (f *supervised) changed() <-chan os.Signal { return f.events }

func (f *supervised) poll() jobState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *supervised) signal(n syscall.Signal, parts jobPart) {
	if n == syscall.SIGCONT || parts == 0 {
		return
	}
	names := map[jobPart]string{wholeJob: "all", groupAndCommand: "group", detachedCommand: "command", detachedOthers: "others"}
	f.log = append(f.log, fmt.Sprint(f.now(), " ", n, " ", names[parts]))
}

func (f *supervised) kill() {
	f.log = append(f.log, fmt.Sprint(f.now(), " killed"))
	f.killsToEnd--
	if f.killsToEnd == 0 {
		f.become(jobState{commandEnded: true})
	}
}

func (f *supervised) become(state jobState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	offer[os.Signal](f.events, syscall.SIGCHLD)
}

// endCommand ends the command, which leaves other processes behind.
func (f *supervised) endCommand(by syscall.Signal) {
	f.become(jobState{running: true, commandEnded: true, endedBy: by})
}

func TestSupervisor(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		play    func(*supervised)
		want    []string
		expired bool
	}{
		"without news the job ends before its locks": {
			play:    func(*supervised) {},
			want:    []string{"8s terminated all", "9.8s killed"},
			expired: true,
		},
		"the latest Until counts": {
			play: func(f *supervised) {
				f.orders <- jobOrder{Until: 20 * second}
				f.orders <- jobOrder{Until: second}
			},
			want:    []string{"18s terminated all", "19.8s killed"},
			expired: true,
		},
		"a lock that is lost early leaves the grace": {
			play: func(f *supervised) {
				time.Sleep(second)
				f.orders <- jobOrder{LockLost: true}
			},
			want: []string{"1s terminated all", "3s killed"},
		},
		"a machine that wakes after Until leaves none": {
			play: func(f *supervised) {
				f.mu.Lock()
				f.suspended = time.Hour
				f.mu.Unlock()
				f.wake.ring()
			},
			want:    []string{"1h0m0s killed"},
			expired: true,
		},
		"without redlock the job is killed until nothing is left": {
			play: func(f *supervised) {
				f.killsToEnd = 3
				close(f.orders)
			},
			want: []string{"0s killed", "1ms killed", "2ms killed"},
		},
		"what a finished command leaves behind goes on": {
			play: func(f *supervised) { f.endCommand(0) },
		},
		"unless a signal for all comes a moment later": {
			play: func(f *supervised) {
				f.endCommand(0)
				time.Sleep(55 * time.Millisecond)
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(200 * time.Millisecond)
				f.orders <- jobOrder{Signal: syscall.SIGTERM}
			},
			want: []string{"2.1s killed"},
		},
		"Ctrl-C is not repeated, and other groups get SIGTERM when the command has ended": {
			play: func(f *supervised) {
				f.endCommand(syscall.SIGINT)
				time.Sleep(5 * time.Millisecond)
				f.orders <- jobOrder{Signal: syscall.SIGINT}
				f.orders <- jobOrder{GroupSignal: syscall.SIGINT}
			},
			want: []string{"100ms interrupt command", "100ms terminated others", "1.1s terminated group", "2.1s killed"},
		},
		"two signals at once, as from timeout(1), are passed on as one": {
			play: func(f *supervised) {
				f.orders <- jobOrder{Signal: syscall.SIGTERM}
				time.Sleep(25 * time.Millisecond)
				f.orders <- jobOrder{Signal: syscall.SIGTERM}
				time.Sleep(second)
				f.become(jobState{commandEnded: true})
			},
			want: []string{"100ms terminated all"},
		},
		"an earlier signal for all does not hide a later one for redlock": {
			play: func(f *supervised) {
				f.ownSignals <- syscall.SIGHUP
				f.orders <- jobOrder{Signal: syscall.SIGHUP}
				time.Sleep(second + 5*time.Millisecond)
				f.orders <- jobOrder{Signal: syscall.SIGHUP}
				time.Sleep(second)
				f.become(jobState{commandEnded: true})
			},
			want: []string{"1.105s hangup group"},
		},
		"a signal for the supervisor alone is passed on, and one that redlock got first is not": {
			play: func(f *supervised) {
				f.orders <- jobOrder{Signal: syscall.SIGINT}
				f.ownSignals <- syscall.SIGINT
				f.ownSignals <- syscall.SIGTERM
				time.Sleep(2 * second)
				f.become(jobState{commandEnded: true})
			},
			want: []string{"1.1s terminated all"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newSupervised()
				go func() {
					defer close(f.done)
					f.run(f.orders, f.ownSignals, f.wake)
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
	s := newSupervisor(jobSpec{Path: "/no/such/command", Until: bootClock() + time.Second, Grace: time.Second}, nil)
	if s.start(nil) || s.outcome != (jobOutcome{Expired: true}) {
		t.Errorf("%+v", s.outcome)
	}
}
