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
	for _, scenario := range []func(context.Context, *stage.Stage) error{scenario, failing} {
		if err := stage.Run(schema, scenario); err != nil {
			t.Error(err)
		}
	}
}

// failing checks that a candidate waits between terms when its work fails immediately.
func failing(ctx context.Context, s *stage.Stage) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var began []time.Time
	err := campaign(ctx, leader.New(s.Host().Locker, "office", "a"), func(context.Context, uint64) error {
		if began = append(began, time.Now()); len(began) == 2 {
			end()
		}
		return errors.New("the store is down")
	})
	if err == nil && began[1].Sub(began[0]) < time.Second {
		err = errors.New("no cooldown between two terms")
	}
	return err
}
