package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/leader"
)

// The example's scenario must reject the deposed leader's write, and a candidate whose work fails must wait before it
// campaigns again.
func TestLeader(t *testing.T) {
	for _, scenario := range []func(context.Context, *stage.Stage) error{scenario, checkCooldown} {
		if err := stage.Run(schema, scenario); err != nil {
			t.Error(err)
		}
	}
}

// checkCooldown checks that a candidate waits between terms when its work fails immediately.
func checkCooldown(ctx context.Context, s *stage.Stage) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var began []time.Time
	err := campaign(ctx, leader.New(s.Host().Locker, "office", "a"), func(context.Context, *leader.Term) error {
		began = append(began, time.Now())
		if len(began) == 2 {
			cancel()
		}
		return errors.New("the store is down")
	})
	if err == nil && began[1].Sub(began[0]) < time.Second {
		err = errors.New("no cooldown between two terms")
	}
	return err
}
