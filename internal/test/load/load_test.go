package load_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
)

const ms = time.Millisecond

// Three workers each complete ten 10 ms runs in 100 ms, and report their index as the latency. With a duration of 0,
// Run still calls the operation once.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := load.Run(3, 100*ms, func(worker int) (time.Duration, error) {
			time.Sleep(10 * ms)
			return time.Duration(worker) * ms, nil
		})
		if err != nil || len(s.Took) != 30 || s.Span != 100*ms || s.PerSecond() != 300 {
			t.Errorf("%+v, %v", s, err)
		}
		if s.Quantile(0) != 0 || s.Quantile(0.5) != ms || s.Quantile(1) != 2*ms {
			t.Errorf("quantiles: %v", s.Took)
		}
		once, _ := load.Run(1, 0, func(int) (time.Duration, error) { return 5 * ms, nil })
		if once.Quantile(0.99) != 5*ms || (load.Sample{}).Quantile(0.5) != 0 {
			t.Errorf("once: %v", once.Took)
		}
	})
}

// A worker stops when it fails. The other worker continues, and its runs are recorded.
func TestRunFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		s, err := load.Run(2, 100*ms, func(worker int) (time.Duration, error) {
			time.Sleep(10 * ms)
			if worker == 0 {
				return 0, broken
			}
			return ms, nil
		})
		if err != broken || len(s.Took) != 10 {
			t.Errorf("%d runs, %v", len(s.Took), err)
		}
	})
}

// Unlocking takes 2 ms and locking 3 ms, so each handoff takes 5 ms. The second measurement stops at the first lock
// error. Both measurements must leave the lock free.
func TestHandoffLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{}, 1)
		free <- struct{}{}
		errLock := errors.New("no lock")
		callsUntilFailure := 21 // The first measurement makes 11 calls, so the tenth call of the second one fails.
		lock := func(context.Context) (func(context.Context) error, error) {
			<-free
			time.Sleep(3 * ms)
			callsUntilFailure--
			if callsUntilFailure == 0 {
				free <- struct{}{}
				return nil, errLock
			}
			return func(context.Context) error {
				time.Sleep(2 * ms) // This counts, because a handoff begins when unlock is called.
				free <- struct{}{}
				return nil
			}, nil
		}
		hold := func() time.Duration { return 5 * ms }
		s, err := load.Handoff(t.Context(), [2]load.Lock{lock, lock}, 100*ms, hold)
		if err != nil || len(s.Took) != 10 || s.Quantile(0.5) != 5*ms || s.Quantile(1) != 5*ms || len(free) != 1 {
			t.Errorf("%v, %v, free %d", s.Took, err, len(free))
		}
		s, err = load.Handoff(t.Context(), [2]load.Lock{lock, lock}, time.Hour, hold)
		if err != errLock || len(s.Took) != 8 || len(free) != 1 {
			t.Errorf("%v, %v, free %d", s.Took, err, len(free))
		}
	})
}
