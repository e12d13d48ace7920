package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorumlock/redlock/fence"
)

const schema = `
	CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
	INSERT INTO account VALUES (1, 0), (2, 0)`

// account is a row in a SQL database. An account without a row has a balance of 0.
type account struct {
	fences *fence.Table
	id     int
}

// update replaces the balance with the result of compute, which may be slow and so runs outside any transaction. The
// read is fenced too. Otherwise, a previous holder could write after the read, and this call would overwrite that update.
func (a account) update(ctx context.Context, lock fence.Holder, compute func(balance int) (int, error)) error {
	var balance int
	err := a.fences.Tx(ctx, lock, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT balance FROM account WHERE id = $1`, a.id).Scan(&balance)
	})
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	balance, err = compute(balance)
	if err != nil {
		return err
	}
	return a.fences.Tx(ctx, lock, func(tx *sql.Tx) error {
		const upsert = `INSERT INTO account (id, balance) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET balance = $2`
		_, err := tx.ExecContext(ctx, upsert, a.id, balance)
		return err
	})
}
