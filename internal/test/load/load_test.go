package load_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
)

const ms = time.Millisecond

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

// A worker that fails stops. The others go on, and what they did counts.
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

func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{}, 1)
		free <- struct{}{}
		fails := errors.New("no lock")
		left := 21 // locks until one fails
		lock := func(context.Context) (func(context.Context) error, error) {
			<-free
			time.Sleep(3 * ms)
			if left--; left == 0 {
				free <- struct{}{}
				return nil, fails
			}
			return func(context.Context) error {
				time.Sleep(2 * ms) // which counts: a hand-over begins with the call
				free <- struct{}{}
				return nil
			}, nil
		}
		hold := func() time.Duration { return 5 * ms }
		s, err := load.HandOver(t.Context(), [2]load.Lock{lock, lock}, 100*ms, hold)
		if err != nil || len(s.Took) != 10 || s.Quantile(0.5) != 5*ms || s.Quantile(1) != 5*ms || len(free) != 1 {
			t.Errorf("%v, %v, free %d", s.Took, err, len(free))
		}
		s, err = load.HandOver(t.Context(), [2]load.Lock{lock, lock}, time.Hour, hold)
		if err != fails || len(s.Took) != 8 || len(free) != 1 {
			t.Errorf("%v, %v, free %d", s.Took, err, len(free))
		}
	})
}
