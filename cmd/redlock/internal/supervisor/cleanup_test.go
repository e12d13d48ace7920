//go:build unix

package supervisor

import (
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// stopShell sends a signal to redlock. The command dies of it after 200 ms, so the job is stopping from 300 ms on.
func (f *fixture) stopShell(sig syscall.Signal) {
	f.updates <- Update{Signal: sig}
	time.Sleep(200 * time.Millisecond)
	f.endCommand(sig)
}

// In each case the command leaves processes behind that never exit. The grace period is 2 s, and 30 s after SIGTERM.
func TestCleanupAfterSIGTERM(t *testing.T) {
	const (
		forwarded = "100ms terminated all"
		waiting   = "the command has exited; holding the lock for up to 30s while its child processes stop " +
			"(PID 11, 12, 13, 14, 15 and 2 more); send SIGTERM again or press Ctrl-C to kill them"
		killedAfterGrace = "child processes are still running after the 2s grace period; killing them"
	)
	killedAfter := func(wait string) []string {
		return []string{waiting, "child processes are still running after " + wait + "; killing them"}
	}
	stopAndThen := func(pause time.Duration, update Update) func(*fixture) {
		return func(f *fixture) {
			f.stopShell(syscall.SIGTERM)
			time.Sleep(pause)
			f.updates <- update
		}
	}
	for name, c := range map[string]struct {
		configure   func(*supervisor)
		scenario    func(*fixture)
		wantSignals []string
		wantNotices []string
	}{
		"the wait is limited": {
			scenario:    func(f *fixture) { f.stopShell(syscall.SIGTERM) },
			wantSignals: []string{forwarded, "30.3s killed"},
			wantNotices: killedAfter("30s"),
		},
		"a SIGTERM to every process counts before redlock reports it": {
			configure: func(s *supervisor) { s.spec.Grace = 500 * time.Millisecond },
			scenario: func(f *fixture) {
				f.ownSignals <- syscall.SIGTERM
				f.endCommand(syscall.SIGTERM)
			},
			wantSignals: []string{"30.1s killed"},
			wantNotices: killedAfter("30s"),
		},
		"a longer grace period is kept": {
			configure:   func(s *supervisor) { s.spec.Grace = time.Minute },
			scenario:    func(f *fixture) { f.stopShell(syscall.SIGTERM) },
			wantSignals: []string{forwarded, "1m0.3s killed"},
			wantNotices: []string{"child processes are still running after the 1m0s grace period; killing them"},
		},
		"a second signal ends the wait": {
			scenario:    stopAndThen(5*time.Second, Update{Signal: syscall.SIGINT}),
			wantSignals: []string{forwarded, "5.2s killed"},
			wantNotices: killedAfter("5s"),
		},
		"an early second signal leaves the grace period": {
			scenario:    stopAndThen(time.Second, Update{Signal: syscall.SIGTERM}),
			wantSignals: []string{forwarded, "2.3s killed"},
			wantNotices: []string{killedAfterGrace},
		},
		"a duplicate of the first signal does not end the wait": {
			scenario:    stopAndThen(500*time.Millisecond, Update{Signal: syscall.SIGTERM}),
			wantSignals: []string{forwarded, "30.3s killed"},
			wantNotices: killedAfter("30s"),
		},
		"SIGHUP does not end the wait": {
			scenario:    stopAndThen(5*time.Second, Update{Signal: syscall.SIGHUP}),
			wantSignals: []string{forwarded, "30.3s killed"},
			wantNotices: killedAfter("30s"),
		},
		"a lost lock ends the wait": {
			scenario:    stopAndThen(5*time.Second, Update{LockLost: true}),
			wantSignals: []string{forwarded, "5.2s killed"},
			wantNotices: killedAfter("5s"),
		},
		"the wait ends before a lock that is not renewed expires": {
			configure:   func(s *supervisor) { s.validUntil = 10 * time.Second },
			scenario:    func(f *fixture) { f.stopShell(syscall.SIGTERM) },
			wantSignals: []string{forwarded, "8s killed"},
			wantNotices: killedAfter("8s"),
		},
		"the death of redlock ends the wait": {
			scenario: func(f *fixture) {
				f.stopShell(syscall.SIGTERM)
				time.Sleep(5 * time.Second)
				close(f.updates)
			},
			wantSignals: []string{forwarded, "5.2s killed"},
			wantNotices: []string{waiting},
		},
		"SIGINT allows only the grace period": {
			scenario:    func(f *fixture) { f.stopShell(syscall.SIGINT) },
			wantSignals: []string{"100ms interrupt all", "1.3s terminated all", "2.3s killed"},
			wantNotices: []string{killedAfterGrace},
		},
		"a crash of the command allows only the grace period": {
			scenario:    func(f *fixture) { f.endCommand(syscall.SIGKILL) },
			wantSignals: []string{"100ms terminated all", "2.1s killed"},
			wantNotices: []string{killedAfterGrace},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture()
				notices := make(chan string, MaxPendingNotices)
				f.notices = notices
				f.validUntil = time.Hour
				f.spec.GraceAfterSIGTERM = 30 * time.Second
				if c.configure != nil {
					c.configure(f.supervisor)
				}
				go func() {
					defer close(notices)
					f.run(f.updates, f.ownSignals, f.alarm)
				}()
				synctest.Wait()
				c.scenario(f)
				var gotNotices []string
				for notice := range notices {
					gotNotices = append(gotNotices, notice)
				}
				if !slices.Equal(f.sentSignals, c.wantSignals) {
					t.Errorf("got signals %q, want %q", f.sentSignals, c.wantSignals)
				}
				if !slices.Equal(gotNotices, c.wantNotices) {
					t.Errorf("got notices %q, want %q", gotNotices, c.wantNotices)
				}
			})
		})
	}
}
