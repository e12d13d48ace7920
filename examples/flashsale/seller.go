package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/redlock"
)

// The schema deliberately omits UNIQUE (customer) and CHECK (stock >= 0) to demonstrate the effect of the lock. Add
// both constraints in a real application. They are sufficient if a sale is a single transaction. The lock is useful
// when an external step, such as a call to a partner's API, comes between the read and the write.
const schema = `
	CREATE TABLE voucher (id INTEGER PRIMARY KEY, stock INTEGER NOT NULL);
	CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL)`

var errSoldOut = errors.New("sold out")

// seller sells vouchers, one per customer. Any number of sellers can run concurrently.
type seller struct {
	locker  *redlock.Locker // nil disables locking
	fences  *fence.Table
	approve func(ctx context.Context, customer int) error // may be called more than once per sale
	charge  func(ctx context.Context, order int64) error  // uses the order ID as the idempotency key
}

// buy places an order and charges the customer, or returns errSoldOut. Retry after any other error: buy reuses an
// existing order and charges for it only once.
//
// The card is charged outside the lock, after the order is committed. Charging under the lock would be unsafe: if the
// lock is lost, the work is retried and may find that the vouchers are sold out.
func (s *seller) buy(ctx context.Context, customer int) error {
	for {
		order, err := s.lockAndOrder(ctx, customer)
		switch {
		case err == nil:
			return s.charge(ctx, order)
		case !errors.Is(err, redlock.ErrLost) && !errors.Is(err, fence.ErrStale): // Only these two errors are retried.
			return err
		}
	}
}

func (s *seller) lockAndOrder(ctx context.Context, customer int) (order int64, err error) {
	if s.locker == nil {
		return s.order(ctx, customer, fence.Remote("voucher", 1)) // With identical tokens, no write is rejected.
	}
	err = s.locker.Do(ctx, "voucher", func(ctx context.Context, lock *redlock.Lock) (err error) {
		order, err = s.order(ctx, customer, lock) // ctx is cancelled if the lock is lost.
		return err
	})
	return order, err
}

// order returns the customer's existing order or creates one. Both the read and the write check the fencing token,
// so a seller whose lock expired is rejected as soon as a newer holder has read the stock.
func (s *seller) order(ctx context.Context, customer int, lock fence.Holder) (order int64, err error) {
	var stock int
	err = s.fences.Tx(ctx, lock, func(tx *sql.Tx) error {
		const query = `SELECT stock, coalesce((SELECT id FROM orders WHERE customer = $1), 0) FROM voucher WHERE id = 1`
		return tx.QueryRowContext(ctx, query, customer).Scan(&stock, &order)
	})
	switch {
	case err != nil || order != 0:
		return order, err
	case stock <= 0:
		return 0, errSoldOut
	}
	if err := s.approve(ctx, customer); err != nil {
		return 0, err
	}
	return s.write(ctx, customer, stock-1, lock)
}

// write inserts the order and updates the stock in one transaction, so a crash cannot leave a partial sale.
func (s *seller) write(ctx context.Context, customer, stock int, lock fence.Holder) (order int64, err error) {
	err = s.fences.Tx(ctx, lock, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, `UPDATE voucher SET stock = $1 WHERE id = 1`, stock); err != nil {
			return err
		}
		return tx.QueryRowContext(ctx, `INSERT INTO orders (customer) VALUES ($1) RETURNING id`, customer).Scan(&order)
	})
	return order, err
}
