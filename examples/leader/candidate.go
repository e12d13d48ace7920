package main

import (
	"context"
	"database/sql"
	"log"
	"time"

	"github.com/quorumlock/redlock/leader"
)

// schema is idempotent, so it can be applied on every startup.
const schema = `
	CREATE TABLE IF NOT EXISTS journal (n INTEGER PRIMARY KEY, term BIGINT NOT NULL);
	CREATE TABLE IF NOT EXISTS fence (token BIGINT NOT NULL, writes BIGINT NOT NULL);
	INSERT INTO fence SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM fence)`

// cooldown is how long a candidate waits after its term before campaigning again. Without it, a failure that
// affects every host, such as a database outage, would cause hundreds of elections per second.
const cooldown = time.Second

// campaign takes part in the election until ctx is cancelled, and calls work whenever it is elected. It resigns
// when work returns, so that another candidate can take over immediately.
func campaign(ctx context.Context, e *leader.Election, work func(ctx context.Context, term uint64) error) error {
	return e.RunGracefully(ctx, leader.Callbacks{OnStartedLeading: func(leading context.Context, term *leader.Term) {
		if err := work(leading, term.Token()); err != nil && leading.Err() == nil {
			log.Print("resigning: ", err)
		}
		_ = term.Resign(ctx) // On failure, the lock is already lost or expires after its TTL.
		select {             // The next campaign starts when this callback returns.
		case <-time.After(cooldown):
		case <-ctx.Done():
		}
	}})
}

// write appends to the journal unless a newer leader has already written. The token check and the insert must share
// a transaction, because leadership could change between two transactions.
func write(ctx context.Context, db *sql.DB, term uint64) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // no-op after Commit
	if err := leader.FenceSQL(ctx, tx, "fence", term); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO journal (term) VALUES ($1)`, term); err != nil {
		return err
	}
	return tx.Commit()
}
