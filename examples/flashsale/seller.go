package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorumlock/redlock/redlock"
)

// That one sale is not two has been left to the lock on purpose, to show what it does: there
// is neither UNIQUE (customer) nor CHECK (stock >= 0). In a shop of yours, put them in. If a
// sale is one transaction and no more, they are all that you need. The lock is for what lies
// between the look and the write and in no database of yours: a partner that is asked.
//
// Each statement names the voucher by its key. Otherwise a second row, with a smaller
// token, would let a stale seller through.
const schema = `
	CREATE TABLE voucher (id INTEGER PRIMARY KEY, stock INTEGER NOT NULL, token BIGINT NOT NULL);
	CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL)`

var (
	errSoldOut = errors.New("sold out")
	errStale   = errors.New("stale token: somebody with a later lock has been here")
)

// seller sells vouchers, one to a customer, beside any number of other sellers.
type seller struct {
	locker  *redlock.Locker // nil: it sells without a lock
	db      *sql.DB
	approve func(ctx context.Context, customer int) error // may be asked again for the same sale
	charge  func(ctx context.Context, order int64) error  // the order is the provider's idempotency key
}

// buy returns nil when the customer has an order and has paid, or errSoldOut. After any
// other error, call it again: an order that was written is found, and paid once.
//
// The card is charged when the order stands, and not under the lock: what is done there is
// done again after a lost lock, and may end with no voucher left.
func (s *seller) buy(ctx context.Context, customer int) error {
	for {
		order, err := s.lockAndOrder(ctx, customer)
		switch {
		case err == nil:
			return s.charge(ctx, order)
		case !errors.Is(err, redlock.ErrLost) && !errors.Is(err, errStale): // after these, look again
			return err
		}
	}
}

func (s *seller) lockAndOrder(ctx context.Context, customer int) (order int64, err error) {
	if s.locker == nil {
		return s.order(ctx, customer, 0)
	}
	err = s.locker.Do(ctx, "voucher", func(ctx context.Context, k *redlock.Lock) (err error) {
		order, err = s.order(ctx, customer, k.Token()) // ctx ends when the lock is lost
		return err
	})
	return order, err
}

// order finds the customer's order, or writes it. Look and write both carry the token, so
// that from the look on a seller who was suspended for longer than its lock lived is refused.
func (s *seller) order(ctx context.Context, customer int, token uint64) (order int64, err error) {
	var stock int
	err = s.db.QueryRowContext(ctx, `UPDATE voucher SET token = $1 WHERE id = 1 AND token <= $1 RETURNING stock`, token).Scan(&stock)
	if err != nil {
		return 0, fenced(err)
	}
	err = s.db.QueryRowContext(ctx, `SELECT id FROM orders WHERE customer = $1`, customer).Scan(&order)
	switch {
	case !errors.Is(err, sql.ErrNoRows):
		return order, err
	case stock <= 0:
		return 0, errSoldOut
	}
	if err := s.approve(ctx, customer); err != nil {
		return 0, err
	}
	return s.write(ctx, customer, stock-1, token)
}

// write writes the order and the stock, both or neither: a seller that dies has not sold half.
func (s *seller) write(ctx context.Context, customer, stock int, token uint64) (order int64, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback() // nothing after Commit
	err = tx.QueryRowContext(ctx, `UPDATE voucher SET stock = $1 WHERE id = 1 AND token <= $2 RETURNING stock`, stock, token).Scan(&stock)
	if err != nil {
		return 0, fenced(err)
	}
	if err := tx.QueryRowContext(ctx, `INSERT INTO orders (customer) VALUES ($1) RETURNING id`, customer).Scan(&order); err != nil {
		return 0, err
	}
	return order, tx.Commit()
}

func fenced(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return errStale
	}
	return err
}
