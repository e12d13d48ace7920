package main

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// rungs measures what each step from SETNX to a majority costs. What it buys is
// its flaw, found by the chaos suite.
func rungs(s settings) (*table, error) {
	t := &table{Columns: []string{"1 goroutine", "8 goroutines", "what goes wrong"}}
	fleet, err := redlocktest.Start(5, redlocktest.Processes())
	if err != nil {
		return t, err
	}
	defer fleet.Close()
	all := ladder.Rungs()
	subjects := make([]subject, len(all))
	for i, r := range all {
		if subjects[i], err = openRung(r, fleet); err != nil {
			return t, fmt.Errorf("%s: %w", r.Title, err)
		}
		defer subjects[i].close()
	}
	for _, sub := range subjects { // not before the last has vouched for nodes that are new
		exert(fleet, sub, 8, s.each/4)
	}
	for k, workers := range []int{1, 8} {
		rates := make([][]float64, len(all))
		for round := range s.rounds {
			fmt.Fprintf(s.log, "%d goroutines, round %d of %d\n", workers, round+1, s.rounds)
			for turn := range all {
				i := (round + turn) % len(all)
				rates[i] = append(rates[i], exert(fleet, subjects[i], workers, s.each).rate)
			}
		}
		for i, r := range all {
			rate := median(rates[i])
			t.set(r.Title, t.Columns[k], fmt.Sprintf("%.0f", rate), map[string]float64{"rate": rate})
		}
	}
	for _, r := range all {
		flaw := r.Flaw
		if flaw == "" {
			flaw = "nothing found"
		}
		t.set(r.Title, t.Columns[2], flaw, nil)
	}
	t.Notes = append(t.Notes, fmt.Sprintf("Lock and unlock on a new name each time, pairs per second; the rungs on one server on the first of five. "+
		"Real `redis-server` processes without persistence on loopback, on the same cores as the client; medians of %d rounds in turns of %v.", s.rounds, s.each))
	return t, nil
}

func openRung(r ladder.Rung, fleet *redlocktest.Fleet) (subject, error) {
	lock, done, err := r.Open(tuned(fleet), 10*time.Second)
	if err != nil {
		return subject{}, err
	}
	if ours, ok := lock.(workload.Redlock); ok && r.Flaw == "" {
		if err := ours.Bootstrap(context.Background()); err != nil {
			done()
			return subject{}, err
		}
	}
	return subject{
		try: func(ctx context.Context, name string) (func(context.Context) error, error) {
			k, err := lock.Lock(ctx, name, workload.How{})
			if err != nil {
				return nil, err
			}
			return k.Unlock, nil
		},
		close: done,
	}, nil
}
