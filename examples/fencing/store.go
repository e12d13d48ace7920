package main

import (
	"context"
	"database/sql"
	"errors"
)

const schema = `
	CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL, token BIGINT NOT NULL);
	INSERT INTO account VALUES (1, 0, 0), (2, 0, 0)`

var errStale = errors.New("stale token: a newer lock holder has accessed this row")

// account is a row in a SQL database, independent of the lock library. It stores the highest token seen so far, and
// each UPDATE atomically rejects lower tokens.
type account struct {
	db *sql.DB
	id int
}

// balance reads the balance and records the token. If the token were not recorded, a previous holder could write after
// this read, and the caller would overwrite that update.
func (a account) balance(ctx context.Context, token uint64) (int, error) {
	return fenced(a.db.QueryRowContext(ctx, `UPDATE account SET token = $1 WHERE id = $2 AND token <= $1 RETURNING balance`, token, a.id))
}

func (a account) set(ctx context.Context, token uint64, balance int) error {
	_, err := fenced(a.db.QueryRowContext(ctx,
		`UPDATE account SET token = $1, balance = $2 WHERE id = $3 AND token <= $1 RETURNING balance`, token, balance, a.id))
	return err
}

func fenced(row *sql.Row) (balance int, err error) {
	if err = row.Scan(&balance); errors.Is(err, sql.ErrNoRows) {
		err = errStale
	}
	return balance, err
}
