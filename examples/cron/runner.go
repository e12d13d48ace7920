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

// runner executes a scheduled job on one of any number of hosts.
//
// When a run is due, every host waits for the lock. The holder queries the done table and executes any
// outstanding runs, so most hosts find nothing to do. If a host crashes during the job, another acquires the
// lock one TTL later and restarts that run.
//
// The lock prevents hosts from doing the same work concurrently. The primary key prevents a run from being
// committed twice, even if a suspended host loses its lock, because the job's writes and its completion record
// share a transaction. Side effects outside the database may still be repeated, so use an idempotency key for them.
//
// Missed runs are executed in order. A host whose clock is ahead runs the job correspondingly early.
type runner struct {
	locker   *redlock.Locker
	db       *sql.DB
	name     string
	interval time.Duration
	job      func(ctx context.Context, tx *sql.Tx, due time.Time) error // ctx is cancelled if the lock is lost.
}

// run schedules the job until ctx is cancelled. A failed run is retried at the next scheduled time.
func (r *runner) run(ctx context.Context) {
	for {
		due := time.Now().Truncate(r.interval).Add(r.interval)
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
			return
		}
		err := redlock.ErrLost
		for errors.Is(err, redlock.ErrLost) { // Another host may have taken over. Reacquire and check again.
			err = r.locker.Do(ctx, "cron/"+r.name, func(ctx context.Context, _ *redlock.Lock) error { return r.catchUp(ctx, due) })
		}
		if err != nil && ctx.Err() == nil {
			log.Printf("%s: %v", r.name, err)
		}
	}
}

// catchUp executes all outstanding runs up to and including due. If the job has never run, it starts at due.
func (r *runner) catchUp(ctx context.Context, due time.Time) error {
	var last int64
	err := r.db.QueryRowContext(ctx, `SELECT coalesce(max(due), $1) FROM done WHERE job = $2`, due.Add(-r.interval).UnixMilli(), r.name).Scan(&last)
	for next := time.UnixMilli(last).Add(r.interval); err == nil && !next.After(due); next = next.Add(r.interval) {
		err = r.runOnce(ctx, next)
	}
	return err
}

// runOnce executes the job and records its completion in a single transaction.
func (r *runner) runOnce(ctx context.Context, due time.Time) error {
	tx, err := r.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // no-op after Commit
	if err := r.job(ctx, tx, due); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO done VALUES ($1, $2)`, r.name, due.UnixMilli()); err != nil {
		return err
	}
	return tx.Commit()
}
