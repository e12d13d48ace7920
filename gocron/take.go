package redlockgocron

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// outcome is the result of one attempt to take a name.
type outcome struct {
	lock  *redlock.Lock
	err   error
	final bool // Another attempt would not help: somebody has the name, or the settings are wrong.
}

// attempt tries once to take a name, and gives silent nodes only the node timeout. Without the Wait they would get
// seconds, and a host that got the lock so late could begin a run that another has finished. A deadline would be no
// better, because it would also cut short the nodes that are slow but within their timeout.
//
// If that finds nodes in a quarantine of at most longestQuarantine, attempt waits it out.
func attempt(ctx context.Context, locks *redlock.Locker, name string, hold, longestQuarantine time.Duration) outcome {
	options := []redlock.LockOption{host(), redlock.Wait(time.Nanosecond), redlock.MinHold(hold)}
	lock, err := locks.TryLock(ctx, name, options...)
	if wait := timeToWaitOut(err, longestQuarantine); wait > 0 {
		lock, err = locks.TryLock(ctx, name, append(options, redlock.WaitForNodes(wait))...)
		if errors.Is(err, redlock.ErrNoQuorum) {
			return outcome{err: err, final: true} // Another attempt would not know how late it is.
		}
	}
	if errors.Is(err, redlock.ErrHeld) && errors.As(err, new(*redlock.NodeError)) {
		// While nodes do not vote, one stray key can refuse every host. It may be that of a host which has crashed, or
		// which reaches too few nodes.
		state, _ := locks.Inspect(ctx, name)
		return outcome{err: err, final: state.Held}
	}
	return outcome{lock: lock, err: err, final: !errors.Is(err, redlock.ErrNoQuorum)}
}

// retry makes attempts until one is final, or patience is over. gocron asks only once for each run, so if nodes fail
// at that moment, the job would run on no host. The same goes for a tie that TryLock could not settle.
func retry(ctx context.Context, patience time.Duration, try func() outcome) (*redlock.Lock, error) {
	began := time.Now()
	for {
		last := try()
		if last.final || time.Since(began) >= patience {
			return last.lock, last.err
		}
		select {
		case <-time.After(rand.N(50 * time.Millisecond)):
		case <-ctx.Done():
			return nil, last.err
		}
	}
}

// prepare takes a lock beside name once, to hear of a name and of options that cannot
// work, since gocron tells nobody.
func prepare(locks *redlock.Locker, name string) error {
	ctx := context.Background()
	_, err := locks.Inspect(ctx, name)
	if err == nil || passes(err) {
		var k *redlock.Lock
		if k, err = locks.TryLock(ctx, name+"/prepare"); err == nil {
			_ = k.Unlock(ctx)
		}
	}
	if passes(err) {
		return nil
	}
	return err
}

// passes is asked in place of whether err matches redlock.ErrConfig, which that of a single
// node does too.
func passes(err error) bool {
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
}

// host is what redlock inspect shows of who runs a job.
func host() redlock.LockOption {
	name, _ := os.Hostname()
	return redlock.Meta(name)
}
