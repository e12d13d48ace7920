package main

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/fence"
)

// Without the lock, the same scenario always oversells, and the final check detects it.
func TestSale(t *testing.T) {
	for locked, want := range map[bool]error{true: nil, false: errInconsistent} {
		*lock, *stock = locked, 5
		if err := stage.Run(schema, scenario); !errors.Is(err, want) {
			t.Errorf("-lock=%v: %v", locked, err)
		}
	}
}

// These are the fencing tokens of two consecutive lock holders.
const staleToken, newerToken = 7, 8

// A seller that has unknowingly lost its lock is rejected once a newer holder has read the stock.
func TestStaleSeller(t *testing.T) {
	err := stage.Run(schema+"; INSERT INTO voucher VALUES (1, 2)", func(ctx context.Context, s *stage.Stage) error {
		late := &seller{fences: s.Fences}
		late.approve = func(context.Context, int) error { // approve runs between the newer holder's read and write.
			_, err := late.write(ctx, 1, 1, fence.Remote("voucher", staleToken))
			return err
		}
		_, err := late.order(ctx, 2, fence.Remote("voucher", newerToken))
		return err
	})
	if !errors.Is(err, fence.ErrStale) {
		t.Errorf("got %v, want %v", err, fence.ErrStale)
	}
}
