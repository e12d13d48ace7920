package main

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/redlock/examples/internal/stage"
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
	err := stage.Run(schema+"; INSERT INTO voucher VALUES (1, 2, 0)", func(ctx context.Context, s *stage.Stage) error {
		late := &seller{db: s.DB}
		late.approve = func(context.Context, int) error { // approve runs between the newer holder's read and write.
			_, err := late.write(ctx, 1, 1, staleToken)
			return err
		}
		_, err := late.order(ctx, 2, newerToken)
		return err
	})
	if !errors.Is(err, errStale) {
		t.Errorf("got %v, want %v", err, errStale)
	}
}

// Another voucher's row with a lower token must not allow a stale seller to write. Voucher 1 already has
// newerToken, and voucher 2 has the token 0.
func TestStaleSellerWithAnotherVoucherRow(t *testing.T) {
	err := stage.Run(schema+"; INSERT INTO voucher VALUES (1, 2, 8), (2, 2, 0)", func(ctx context.Context, s *stage.Stage) error {
		stale := &seller{db: s.DB, approve: func(context.Context, int) error { return errors.New("the read was not rejected") }}
		_, err := stale.order(ctx, 1, staleToken)
		if !errors.Is(err, errStale) {
			return err
		}
		_, err = stale.write(ctx, 1, 1, staleToken)
		return err
	})
	if !errors.Is(err, errStale) {
		t.Errorf("got %v, want %v", err, errStale)
	}
}
