package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// bystanders measures what others get where a library might take load for a fault.
func bystanders(s settings) (*table, error) {
	t := &table{Columns: []string{"`redlock`", reference}}
	libraries := []func(*redlocktest.Fleet) (subject, error){openOurs(), patientRival(defaults)}
	type numbers = map[string]float64
	for _, row := range []struct {
		name, format string
		keys         []string
		alone        bool // redsync has no readers
		measure      func(settings, *redlocktest.Fleet, subject) (numbers, error)
	}{
		{fmt.Sprintf("a free name after an outage in which %d calls gave up", 2*s.locks), "%.0f ms", []string{"ms"}, false, afterOutage},
		{"two goroutines, nodes 150 ms away: tries that failed", "%.0f of %.0f", []string{"failed", "tries"}, false, farAway},
		{fmt.Sprintf("%d readers behind a writer: the last after its `Unlock`; p99 of other names meanwhile, and before", s.locks*2/5),
			"%.0f ms; %.1f ms, %.1f ms; %.0f failed", []string{"ms", "p99", "before", "failed"}, true, readerStorm},
	} {
		rounds := []map[string][]float64{{}, {}}
		for round := range s.rounds {
			fmt.Fprintf(s.log, "%s, round %d of %d\n", row.name, round+1, s.rounds)
			for i, library := range libraries {
				if i > 0 && row.alone {
					continue
				}
				opts := []redlocktest.Option{redlocktest.Processes()}
				if !row.alone {
					opts = append(opts, redlocktest.Proxied())
				}
				fleet, err := redlocktest.Start(5, opts...)
				if err != nil {
					return t, err
				}
				var got numbers
				sub, err := library(fleet)
				if err == nil {
					got, err = row.measure(s, fleet, sub)
					sub.close()
				}
				if fleet.Close(); err != nil {
					return t, fmt.Errorf("%s, %s: %w", row.name, t.Columns[i], err)
				}
				for key, n := range got {
					rounds[i][key] = append(rounds[i][key], n)
				}
			}
		}
		for i, all := range rounds {
			if len(all) == 0 {
				continue
			}
			cell, args := numbers{}, []any{}
			for _, key := range row.keys {
				if cell[key] = median(all[key]); key == "failed" {
					cell[key] = slices.Max(all[key])
				}
				args = append(args, cell[key])
			}
			t.set(row.name, t.Columns[i], fmt.Sprintf(row.format, args...), cell)
		}
	}
	t.Notes = append(t.Notes, fmt.Sprintf("Default options. Medians of %d rounds; failures are of the worst.", s.rounds))
	return t, nil
}

// afterOutage stops all nodes. Calls come and give up after a second; the last one waits on.
func afterOutage(s settings, fleet *redlocktest.Fleet, sub subject) (map[string]float64, error) {
	for _, n := range fleet.Nodes() {
		n.Pause()
	}
	atOnce(2*s.locks, crowdWait, func(ctx context.Context, i int) error {
		time.Sleep(2 * s.each * time.Duration(i) / time.Duration(2*s.locks))
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := sub.lock(ctx, freshName())
		return err
	})
	back := time.Now().Add(time.Second)
	time.AfterFunc(time.Second, func() {
		for _, n := range fleet.Nodes() {
			n.Resume()
		}
	})
	if atOnce(1, crowdWait, func(ctx context.Context, _ int) error { _, err := sub.lock(ctx, freshName()); return err }) > 0 {
		return nil, errors.New("the last call got no lock")
	}
	return map[string]float64{"ms": ms(time.Since(back))}, nil
}

func farAway(s settings, fleet *redlocktest.Fleet, sub subject) (map[string]float64, error) {
	for _, n := range fleet.Nodes() {
		n.Delay(75 * time.Millisecond)
	}
	got := closed(sub, 2, 2*s.each)
	return map[string]float64{"failed": float64(got.errors), "tries": float64(len(got.Took))}, nil
}

// readerStorm has the readers of four Lockers wait for a writer, and one goroutine try other names.
func readerStorm(s settings, fleet *redlocktest.Fleet, sub subject) (map[string]float64, error) {
	var lockers []*redlock.Locker
	for range 4 {
		l, err := redlock.Open(fleet.URLs())
		if err != nil {
			return nil, err
		}
		defer l.Close()
		lockers = append(lockers, l)
	}
	before := closed(sub, 1, s.each/2)
	unlock, err := sub.lock(context.Background(), "storm")
	if err != nil {
		return nil, err
	}
	var failed int
	var last atomic.Pointer[time.Time]
	var readers sync.WaitGroup
	readers.Go(func() {
		failed = atOnce(s.locks*2/5, crowdWait, func(ctx context.Context, i int) error {
			k, err := lockers[i%len(lockers)].RLock(ctx, "storm")
			if last.Store(new(time.Now())); err == nil {
				time.Sleep(s.each / 2)
				err = k.Unlock(ctx)
			}
			return err
		})
	})
	freed := time.Now().Add(s.each)
	time.AfterFunc(s.each, func() { _ = unlock(context.Background()) })
	during := closed(sub, 1, 2*s.each)
	readers.Wait()
	return map[string]float64{"ms": ms(last.Load().Sub(freed)), "p99": ms(during.Quantile(0.99)), "before": ms(before.Quantile(0.99)),
		"failed": float64(failed + during.errors)}, nil
}
