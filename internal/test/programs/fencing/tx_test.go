//go:build linux

package fencing_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"math"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestTxAcceptsOnlyTheHighestToken(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		for _, step := range []struct {
			token uint64
			want  error
		}{
			{9, nil}, {9, nil}, {10, nil}, {9, fence.ErrStale}, {9, fence.ErrStale},
			{newerToken, nil}, {olderToken, fence.ErrStale}, {math.MaxInt64, nil}, {math.MaxInt64 - 1, fence.ErrStale},
		} {
			wasCalled := false
			err := fences.Tx(t.Context(), fence.Remote(accountLock, step.token), func(tx *sql.Tx) error {
				wasCalled = true
				return deposit(tx)
			})
			require.ErrorIs(t, err, step.want)
			require.Equal(t, "the function was called", wasCalled, step.want == nil)
		}
		db.requireBalance(t, 500)
	})
}

// A failed transaction writes nothing, and returns its connection to the pool.
func TestTxRollsBackAfterErrorOrPanic(t *testing.T) {
	errShipping := errors.New("shipping failed")
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		err := fences.Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
			require.NoError(t, deposit(tx))
			return errShipping
		})
		require.Equal(t, "the error", err, errShipping)

		func() {
			defer func() { require.Equal(t, "the panic", recover(), any(errShipping)) }()
			_ = fences.Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
				require.NoError(t, deposit(tx))
				panic(errShipping)
			})
		}()
		require.Equal(t, "connections in use", db.Stats().InUse, 0)
		db.requireBalance(t, 0)

		// A rejected request may carry a wrong token, which must not lock out the valid holders.
		require.NoError(t, fences.Tx(t.Context(), olderHolder, doNothing))
	})
}

// PostgreSQL must not commit the part of a transaction that precedes the savepoint if the rest has failed.
func TestTxReportsAFailureThatTheFunctionIgnores(t *testing.T) {
	forEachPostgresClient(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		err := fences.Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
			require.NoError(t, deposit(tx))
			_, _ = tx.Exec(insertDuplicate)
			return nil
		})
		require.ErrorContains(t, err, "fence: commit")
		require.NoError(t, fences.Tx(t.Context(), olderHolder, doNothing))
		db.requireBalance(t, 0)
	})
}

func TestTxReportsAFailedCommit(t *testing.T) {
	db := postgres.newDatabase(t)
	db.mustExec(t, "CREATE TABLE payout (id INT UNIQUE DEFERRABLE INITIALLY DEFERRED)")
	err := db.mustCreateFences(t).Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
		_, err := tx.Exec("INSERT INTO payout VALUES (1), (1)")
		return err
	})
	require.ErrorContains(t, err, "fence: commit", "23505")
}

func TestTxWithoutItsTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		fences, err := fence.New(db.DB, db.dialect)
		require.NoError(t, err)
		err = fences.Tx(t.Context(), newerHolder, deposit)
		require.ErrorContains(t, err, accountLock, "redlock_fences")
		require.Equal(t, "the error is ErrStale", errors.Is(err, fence.ErrStale), false)
		db.requireBalance(t, 0)
	})
}

// A lock, a term, a member of a multi-lock and a remote token with the same name all use the same row.
func TestEveryKindOfHolderFencesOffItsPredecessor(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		ctx, locker, fences := t.Context(), newLocker(t), db.mustCreateFences(t)
		requireFences := func(holder fence.Holder, names ...string) {
			t.Helper()
			require.NoError(t, fences.Tx(ctx, holder, deposit))
			for _, name := range names {
				require.ErrorIs(t, fences.Tx(ctx, fence.Remote(name, holder.Token()-1), deposit), fence.ErrStale)
				require.NoError(t, fences.Tx(ctx, fence.Remote(name, holder.Token()), doNothing))
			}
		}

		lock, err := locker.Lock(ctx, "a")
		require.NoError(t, err)
		requireFences(lock, "a")
		require.NoError(t, lock.Unlock(ctx))

		term, err := leader.New(locker, "a", "host").Campaign(ctx)
		require.NoError(t, err)
		requireFences(term, "a")
		require.NoError(t, term.Resign(ctx))

		set, err := multilock.New(locker, "b", "a").Lock(ctx)
		require.NoError(t, err)
		requireFences(set, "a", "b")
		require.NoError(t, set.Unlock(ctx))

		for _, released := range []fence.Holder{lock, term, set} {
			require.ErrorIs(t, fences.Tx(ctx, released, deposit), fence.ErrStale)
		}
		db.requireBalance(t, 300)
	})
}

// A holder that loses its lock gets ErrStale even before its successor has used the table, whether or not it passes
// the context that the loss cancels.
func TestLostLockIsStale(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		locker, fences := newLocker(t), db.mustCreateFences(t)
		for _, isLostInside := range []bool{false, true} {
			for _, ignoresCancellation := range []bool{false, true} {
				err := locker.Do(t.Context(), accountLock, func(ctx context.Context, lock *redlock.Lock) error {
					if ignoresCancellation {
						ctx = context.WithoutCancel(ctx)
					}
					if !isLostInside {
						redlocktest.Lose(t, locker, accountLock)
					}
					return fences.Tx(ctx, lock, func(tx *sql.Tx) error {
						require.Equal(t, "the function may be called", isLostInside, true)
						require.NoError(t, deposit(tx))
						redlocktest.Lose(t, locker, accountLock)
						return nil
					})
				})
				require.ErrorIs(t, err, fence.ErrStale)
				require.ErrorIs(t, err, redlock.ErrLost)
				require.Equal(t, "the error is context.Canceled", errors.Is(err, context.Canceled), false)
			}
		}
		db.requireBalance(t, 0)
	})
}

// The isolation level and the idle timeout apply to the transaction, and do not remain on its connection.
func TestTxSettingsAreLocal(t *testing.T) {
	const query = "SELECT current_setting('transaction_isolation') || ', ' || current_setting('idle_in_transaction_session_timeout')"
	db := postgres.newDatabase(t).open(t, "idle_in_transaction_session_timeout=1h")
	db.SetMaxOpenConns(1)
	for want, opts := range map[string][]fence.Option{
		"read committed, 10s": nil,
		"serializable, 5min":  {fence.WithIsolation(sql.LevelSerializable), fence.WithIdleTimeout(5 * time.Minute)},
		"read committed, 24d": {fence.WithIdleTimeout(24 * 24 * time.Hour)},
		"read committed, 1h":  {fence.WithIdleTimeout(0)},
	} {
		var settings string
		err := db.mustCreateFences(t, opts...).Tx(t.Context(), newerHolder, func(tx *sql.Tx) error {
			return tx.QueryRow(query).Scan(&settings)
		})
		require.NoError(t, err)
		require.Equal(t, "the settings in the transaction", settings, want)
		require.NoError(t, db.QueryRow(query).Scan(&settings))
		require.Equal(t, "the settings afterwards", settings, "read committed, 1h")
	}
}

func TestSuspendedTxDoesNotBlockItsSuccessor(t *testing.T) {
	db := postgres.newDatabase(t)
	err := db.mustCreateFences(t, fence.WithIdleTimeout(time.Second)).Tx(t.Context(), olderHolder, func(tx *sql.Tx) error {
		// This holder sends nothing until its successor has committed.
		require.NoError(t, db.mustCreateFences(t).Tx(boundedContext(t), newerHolder, deposit))
		return deposit(tx)
	})
	require.ErrorContains(t, err, "25P03", "allows 1s", "WithIdleTimeout")
	db.requireBalance(t, 100)
}

// lib/pq reports the idle timeout only as a broken connection, from either the next statement or the commit.
func TestIdleTimeoutIsExplainedWithLibPQ(t *testing.T) {
	t.Parallel()
	for name, resume := range map[string]func(*sql.Tx) error{"statement": deposit, "commit": doNothing} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := postgres.newDatabase(t).withLibPQ(t)
			err := db.mustCreateFences(t, fence.WithIdleTimeout(time.Second)).Tx(t.Context(), olderHolder, func(tx *sql.Tx) error {
				require.NoError(t, db.mustCreateFences(t).Tx(boundedContext(t), newerHolder, doNothing))
				return resume(tx)
			})
			require.ErrorContains(t, err, "may have been idle", "allows 1s", "WithIdleTimeout")
		})
	}
}

// Tx mentions the idle timeout only for a connection error, and only if it set a timeout that can have expired.
func TestIdleTimeoutIsMentionedOnlyIfItIsAPossibleCause(t *testing.T) {
	t.Parallel()
	const short = time.Second
	server, file := postgres.newDatabase(t), newSQLite(t)
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, c := range map[string]struct {
		db          database
		timeout     time.Duration
		err         error
		isMentioned bool
	}{
		"bad connection": {server, short, driver.ErrBadConn, true},
		"reset":          {server, short, &net.OpError{Op: "read", Err: syscall.ECONNRESET}, true},
		"own timeout":    {server, short, &net.OpError{Op: "dial", Err: syscall.ETIMEDOUT}, false},
		"other error":    {server, short, errors.New("shipping failed"), false},
		"too early":      {server, time.Hour, driver.ErrBadConn, false},
		"no timeout":     {server, 0, driver.ErrBadConn, false},
		"other database": {file, short, driver.ErrBadConn, false},
	} {
		fences := c.db.mustCreateFences(t, fence.WithIdleTimeout(c.timeout))
		cases.Go(func() {
			err := fences.Tx(t.Context(), fence.Remote(name, newerToken), func(*sql.Tx) error {
				time.Sleep(short)
				return c.err
			})
			if !errors.Is(err, c.err) || strings.Contains(err.Error(), "WithIdleTimeout") != c.isMentioned {
				t.Errorf("%s: got %v, want the timeout to be mentioned = %t", name, err, c.isMentioned)
			}
		})
	}
}
