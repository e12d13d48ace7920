//go:build linux

package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func readMissingRow(tx *sql.Tx) error {
	return tx.QueryRow("SELECT balance FROM account WHERE id = 2").Scan(new(int64))
}

// requireFailure stops the test if the caller could mistake err for the result of a fenced read.
func requireFailure(t *testing.T, err error) {
	t.Helper()
	if err == nil || errors.Is(err, sql.ErrNoRows) {
		t.Fatalf("got %v, want an error that does not match sql.ErrNoRows", err)
	}
}

func TestNoRowsKeepsOnlyTheCheck(t *testing.T) {
	forEachClient(t, func(t *testing.T, db database) {
		ctx, fences := t.Context(), db.mustCreateFences(t)
		for name, finish := range map[string]func(*sql.Tx) error{
			"plain":   readMissingRow,
			"wrapped": func(tx *sql.Tx) error { return fmt.Errorf("load the account: %w", readMissingRow(tx)) },
			"pgx":     func(*sql.Tx) error { return pgx.ErrNoRows },
			"failed statement": func(tx *sql.Tx) error {
				_, err := tx.Exec(insertDuplicate)
				return errors.Join(err, sql.ErrNoRows)
			},
			"own savepoints": func(tx *sql.Tx) error {
				for _, statement := range []string{"SAVEPOINT a", "ROLLBACK TO SAVEPOINT a", "RELEASE SAVEPOINT a", "SAVEPOINT b"} {
					_, err := tx.Exec(statement)
					require.NoError(t, err)
				}
				return readMissingRow(tx)
			},
			"further check": func(tx *sql.Tx) error {
				require.NoError(t, fences.Check(ctx, tx, newerHolder))
				return readMissingRow(tx)
			},
		} {
			// The check inserts the name's row the first time, and updates it the second time.
			for _, token := range []uint64{olderToken, newerToken} {
				var returned error
				err := fences.Tx(ctx, fence.Remote(name, token), func(tx *sql.Tx) error {
					require.NoError(t, deposit(tx))
					returned = finish(tx)
					return returned
				})
				require.Equal(t, name+": the error", err, returned)
				require.ErrorIs(t, fences.Tx(ctx, fence.Remote(name, token-1), deposit), fence.ErrStale)
				db.requireBalance(t, 0)
			}
		}
	})
}

// The row stays locked while the writes are undone, so a stale holder that is already waiting cannot commit first.
func TestNoRowsRejectsAWaitingHolder(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		ctx, fences := boundedContext(t), db.mustCreateFences(t)
		stale := make(chan error, 1)
		err := fences.Tx(ctx, newerHolder, func(tx *sql.Tx) error {
			go func() { stale <- fences.Tx(ctx, olderHolder, deposit) }()
			db.waitForBlockedStatement(t)
			return readMissingRow(tx)
		})
		require.ErrorIs(t, err, sql.ErrNoRows)
		require.ErrorIs(t, <-stale, fence.ErrStale)
	})
}

func TestNoRowsIsHiddenIfTheTransactionHasEnded(t *testing.T) {
	forEachClient(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		ctx, cancel := context.WithCancel(t.Context())
		err := fences.Tx(ctx, newerHolder, func(*sql.Tx) error {
			cancel()
			return sql.ErrNoRows
		})
		requireFailure(t, err)
		require.ErrorIs(t, err, context.Canceled)

		// MySQL and SQLite end the transaction like this after some errors, and then accept a commit.
		err = fences.Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
			_, err := tx.Exec("ROLLBACK")
			require.NoError(t, err)
			return readMissingRow(tx)
		})
		requireFailure(t, err)
		require.ErrorContains(t, err, "keep the check", "no rows in result set")
	})
}

// Most drivers accept no statement while a result is open. Tx then fails, without hanging or committing the writes.
func TestNoRowsWithAnOpenResult(t *testing.T) {
	forEachClient(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		err := fences.Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
			require.NoError(t, deposit(tx))
			_, err := tx.Query("SELECT id FROM account")
			require.NoError(t, err)
			return sql.ErrNoRows
		})
		isKept := errors.Is(fences.Tx(boundedContext(t), olderHolder, doNothing), fence.ErrStale)
		require.Equal(t, fmt.Sprintf("%q matches sql.ErrNoRows", err), errors.Is(err, sql.ErrNoRows), isKept)
		db.requireBalance(t, 0)
	})
}

func TestNoRowsIsHiddenIfTheCommitFails(t *testing.T) {
	db := postgres.newDatabase(t)
	fences := db.mustCreateFences(t)
	db.mustExec(t, "ALTER TABLE redlock_fences ADD UNIQUE (token) DEFERRABLE INITIALLY DEFERRED")
	require.NoError(t, fences.Tx(t.Context(), fence.Remote("other", newerToken), doNothing))
	err := fences.Tx(t.Context(), newerHolder, readMissingRow)
	requireFailure(t, err)
	require.ErrorContains(t, err, "fence: commit", "23505")
}

func TestNoRowsIsHiddenIfTheLockIsLost(t *testing.T) {
	locker, fences := newLocker(t), newSQLite(t).mustCreateFences(t)
	err := locker.Do(t.Context(), accountLock, func(_ context.Context, lock *redlock.Lock) error {
		return fences.Tx(t.Context(), lock, func(tx *sql.Tx) error {
			redlocktest.Lose(t, locker, accountLock)
			return readMissingRow(tx)
		})
	})
	requireFailure(t, err)
	require.ErrorIs(t, err, fence.ErrStale)
}

func TestCheckWithoutAResultIsNotAMissingRow(t *testing.T) {
	db := postgres.newDatabase(t)
	fences := db.mustCreateFences(t)
	db.mustExec(t,
		"CREATE FUNCTION discard_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
		"CREATE TRIGGER discard_row BEFORE INSERT ON redlock_fences FOR EACH ROW EXECUTE FUNCTION discard_row()")
	for _, err := range []error{
		fences.Tx(t.Context(), newerHolder, readMissingRow),
		fences.Check(t.Context(), db.mustBegin(t), newerHolder),
		shipWithPgx(t.Context(), db.mustOpenPgx(t), fences, newerHolder),
	} {
		requireFailure(t, err)
		require.ErrorContains(t, err, "returned no token")
	}
}
