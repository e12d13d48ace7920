package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/leader"
)

func TestLeader(t *testing.T) {
	for _, play := range []func(context.Context, *stage.Stage) error{play, failing} {
		if err := stage.Run(schema, play); err != nil {
			t.Error(err)
		}
	}
}

// Work that fails at once is not given term after term.
func failing(ctx context.Context, s *stage.Stage) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var began []time.Time
	err := stand(ctx, leader.New(s.Host().Locker, "office", "a"), func(context.Context, uint64) error {
		if began = append(began, time.Now()); len(began) == 2 {
			end()
		}
		return errors.New("the store is down")
	})
	if err == nil && began[1].Sub(began[0]) < time.Second {
		err = errors.New("no rest between two terms")
	}
	return err
}
