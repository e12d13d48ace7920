package main

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/fence"
)

// A read that finds no row must still reject the previous holder, whose insert would otherwise be overwritten.
func TestUpdateOfAMissingRowIsFenced(t *testing.T) {
	err := stage.Run(schema, func(ctx context.Context, s *stage.Stage) error {
		missing := account{s.Fences, 3}
		deposit := func(balance int) (int, error) { return balance + 100, nil }
		err := missing.update(ctx, fence.Remote("account/3", 2), func(balance int) (int, error) {
			if err := missing.update(ctx, fence.Remote("account/3", 1), deposit); !errors.Is(err, fence.ErrStale) {
				t.Errorf("the previous holder got %v, want ErrStale", err)
			}
			return deposit(balance)
		})
		if err != nil {
			return err
		}
		var balance int
		err = s.DB.QueryRowContext(ctx, `SELECT balance FROM account WHERE id = 3`).Scan(&balance)
		if balance != 100 {
			t.Errorf("the balance is %d, want 100", balance)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
