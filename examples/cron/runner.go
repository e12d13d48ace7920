package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

const schema = `CREATE TABLE done (job TEXT NOT NULL, due BIGINT NOT NULL, PRIMARY KEY (job, due))`

// runner runs a job when it is due, on one of as many replicas as there are.
//
// Every replica wakes when a run is due and waits for the lock. Who gets it looks
// into the table, and does what is due and not done, if that is anything: most
// find nothing. When a replica dies with the job half done, another one has the
// lock a TTL later, and does that run from the start.
//
// The lock keeps the others from doing the same work at the same time. That no
// run counts twice, even where a replica was suspended and lost its lock, is
// kept by the PRIMARY KEY: what the job writes and that it is done are one
// transaction. What a job does outside of that database it may do twice; give
// the receiver something to know it by.
//
// Runs that were missed are made up for, one after the other. A replica whose
// clock is fast runs the job early by so much.
type runner struct {
	locker *redlock.Locker
	db     *sql.DB
	name   string
	every  time.Duration
	job    func(ctx context.Context, tx *sql.Tx, due time.Time) error // ctx ends when the lock is lost
}

// run goes on until ctx ends. A run that fails is tried again at the next time.
func (r *runner) run(ctx context.Context) {
	for {
		due := time.Now().Truncate(r.every).Add(r.every)
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
			return
		}
		err := redlock.ErrLost
		for errors.Is(err, redlock.ErrLost) { // somebody else may be at it: wait for that, and look again
			err = r.locker.Do(ctx, "cron/"+r.name, func(ctx context.Context, _ *redlock.Lock) error { return r.catchUp(ctx, due) })
		}
		if err != nil && ctx.Err() == nil {
			log.Printf("%s: %v", r.name, err)
		}
	}
}

// catchUp does the runs up to due that are not done. The first one ever is that of due.
func (r *runner) catchUp(ctx context.Context, due time.Time) error {
	var last int64
	err := r.db.QueryRowContext(ctx, `SELECT coalesce(max(due), $1) FROM done WHERE job = $2`, due.Add(-r.every).UnixMilli(), r.name).Scan(&last)
	for next := time.UnixMilli(last).Add(r.every); err == nil && !next.After(due); next = next.Add(r.every) {
		err = r.once(ctx, next)
	}
	return err
}

// once does the job, and writes what it did and that it is done, or neither.
func (r *runner) once(ctx context.Context, due time.Time) error {
	tx, err := r.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // nothing after Commit
	if err := r.job(ctx, tx, due); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO done VALUES ($1, $2)`, r.name, due.UnixMilli()); err != nil {
		return err
	}
	return tx.Commit()
}
