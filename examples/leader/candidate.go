package main

import (
	"context"
	"database/sql"
	"log"
	"time"

	"github.com/quorumlock/redlock/leader"
)

// schema may be run again at each start.
const schema = `
	CREATE TABLE IF NOT EXISTS journal (n INTEGER PRIMARY KEY, term BIGINT NOT NULL);
	CREATE TABLE IF NOT EXISTS fence (token BIGINT NOT NULL, writes BIGINT NOT NULL);
	INSERT INTO fence SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM fence)`

// rest is how long a candidate stays out after its term. Without it, work that fails
// everywhere, as when the store is down, makes hundreds of terms a second.
const rest = time.Second

// stand stands for election until ctx ends, and works while it leads. When work
// returns, it resigns, so that another one can try at once.
func stand(ctx context.Context, e *leader.Election, work func(ctx context.Context, term uint64) error) error {
	return e.RunGracefully(ctx, leader.Callbacks{OnStartedLeading: func(leading context.Context, term *leader.Term) {
		if err := work(leading, term.Token()); err != nil && leading.Err() == nil {
			log.Print("resigns: ", err)
		}
		_ = term.Resign(ctx) // if that fails, the term is over or ends with its TTL
		select {             // The next campaign starts when this callback returns.
		case <-time.After(rest):
		case <-ctx.Done():
		}
	}})
}

// write adds to the journal, unless a later leader has. It does so in the transaction
// in which the term was compared: between two, another could lead.
func write(ctx context.Context, db *sql.DB, term uint64) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // nothing after Commit
	if err := leader.FenceSQL(ctx, tx, "fence", term); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO journal (term) VALUES ($1)`, term); err != nil {
		return err
	}
	return tx.Commit()
}
