//go:build linux

package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"
	sqlitelib "modernc.org/sqlite/lib"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// runTx runs a function in a transaction under a token for accountLock. It returns fence.ErrStale for a stale token.
type runTx func(token uint64, fn func(*sql.Tx) error) error

// isRetryable reports whether the reference page tells users to repeat a transaction after this error.
func isRetryable(reference string, err error) bool {
	code := "none of the codes"
	if postgresErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		code = postgresErr.Code
	}
	if mysqlErr, ok := errors.AsType[*mysql.MySQLError](err); ok {
		code = fmt.Sprint(mysqlErr.Number)
	}
	if sqliteErr, ok := errors.AsType[*sqlite.Error](err); ok && sqliteErr.Code() == sqlitelib.SQLITE_BUSY {
		code = "SQLITE_BUSY"
	}
	return regexp.MustCompile(`(?m)^\|.*\b` + code + `\b.*\| Call .Tx. again`).MatchString(reference)
}

// withRetries follows the reference page's advice on errors.
func withRetries(t *testing.T, run runTx) runTx {
	reference := mustReadFile(t, "docs/fencing.md")
	return func(token uint64, fn func(*sql.Tx) error) error {
		for {
			if err := run(token, fn); !isRetryable(reference, err) {
				return err
			}
		}
	}
}

func txUnderToken(ctx context.Context, fences *fence.Table) runTx {
	return func(token uint64, fn func(*sql.Tx) error) error {
		return fences.Tx(ctx, fence.Remote(accountLock, token), fn)
	}
}

// requireSafeUnderContention runs deposits from concurrent holders, of which many are stale and some share a token. No
// update may be lost, and the tokens of the commits must never decrease.
func requireSafeUnderContention(t *testing.T, db database, run runTx) {
	t.Helper()
	db.mustExec(t, "UPDATE account SET balance = 0", "CREATE TABLE journal (balance BIGINT PRIMARY KEY, token BIGINT)")
	defer db.mustExec(t, "DROP TABLE journal")
	run = withRetries(t, run)
	var attempts, committed, rejected atomic.Uint64
	var holders sync.WaitGroup
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		holders.Go(func() {
			for range 20 {
				token := olderToken + attempts.Add(1)/4 - random.Uint64N(3)
				err := run(token, func(tx *sql.Tx) error {
					if err := deposit(tx); err != nil {
						return err
					}
					_, err := tx.Exec(fmt.Sprintf("INSERT INTO journal SELECT balance, %d FROM account", token))
					return err
				})
				switch {
				case err == nil:
					committed.Add(1)
				case errors.Is(err, fence.ErrStale):
					rejected.Add(1)
				default:
					t.Error(err)
				}
			}
		})
	}
	holders.Wait()
	db.requireBalance(t, int64(100*committed.Load()))
	staleCommits := db.mustQueryInt(t, "SELECT count(*) FROM journal a, journal b WHERE a.balance < b.balance AND a.token > b.token")
	require.Equal(t, "stale commits", staleCommits, 0)
	if committed.Load() == 0 || rejected.Load() == 0 {
		t.Errorf("%d transactions were committed and %d rejected, want some of each", committed.Load(), rejected.Load())
	}
}

func TestNoStaleCommitAtAnyIsolationLevel(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		for _, level := range db.isolationLevels() {
			t.Run(level.String(), func(t *testing.T) {
				fences := db.mustCreateFences(t, fence.WithIsolation(level))
				db.mustExec(t, "DELETE FROM redlock_fences")
				requireSafeUnderContention(t, db, txUnderToken(t.Context(), fences))
			})
		}
	})
}

// With one lock per order, no valid transaction fails, although the tokens of different names are in any order.
func TestDifferentNamesDoNotConflict(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		results := make([]error, 50)
		var holders sync.WaitGroup
		for i := range results {
			holder := fence.Remote(fmt.Sprint("orders/", i), newerToken-uint64(i))
			holders.Go(func() {
				for range 4 {
					results[i] = errors.Join(results[i], fences.Tx(t.Context(), holder, doNothing))
				}
			})
		}
		holders.Wait()
		require.NoError(t, errors.Join(results...))
	})
}

func TestOpenTransactionDoesNotBlockOtherNames(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		ctx, fences := boundedContext(t), db.mustCreateFences(t)
		require.NoError(t, fences.Check(ctx, db.mustBegin(t), newerHolder))
		for i := range 20 {
			require.NoError(t, fences.Tx(ctx, fence.Remote(fmt.Sprint("orders/", i%10), olderToken), doNothing))
		}
	})
}

// If a transaction commits after Do has returned, the next holder waits for it and then sees its writes.
func TestCommitAfterTheLockIsReleased(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		ctx, locker := boundedContext(t), newLocker(t)
		for _, level := range db.isolationLevels() {
			db.mustExec(t, "UPDATE account SET balance = 0")
			fences := db.mustCreateFences(t, fence.WithIsolation(level))
			late := db.mustBegin(t)
			require.NoError(t, locker.Do(ctx, accountLock, func(ctx context.Context, lock *redlock.Lock) error {
				return errors.Join(fences.Check(ctx, late, lock), deposit(late))
			}))

			run := withRetries(t, txUnderToken(ctx, fences))
			result := make(chan error, 1)
			go func() {
				result <- locker.Do(ctx, accountLock, func(_ context.Context, lock *redlock.Lock) error {
					return run(lock.Token(), deposit)
				})
			}()
			db.waitForBlockedStatement(t)
			require.NoError(t, late.Commit())
			require.NoError(t, <-result)
			db.requireBalance(t, 200)
		}
	})
}

// A holder that waits for its second name must see what that name's previous holder commits in the meantime.
func TestLaterNameSeesItsPreviousHolder(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		ctx, fences := boundedContext(t), db.mustCreateFences(t, fence.WithIsolation(sql.LevelRepeatableRead))
		previous := db.mustBegin(t)
		require.NoError(t, fences.Check(ctx, previous, fence.Remote("account/2", olderToken)))
		require.NoError(t, deposit(previous))

		run := withRetries(t, txUnderToken(ctx, fences))
		result := make(chan error, 1)
		go func() {
			result <- run(newerToken, func(tx *sql.Tx) error {
				if err := fences.Check(ctx, tx, fence.Remote("account/2", newerToken)); err != nil {
					return err
				}
				return deposit(tx)
			})
		}()
		db.waitForBlockedStatement(t)
		require.NoError(t, previous.Commit())
		require.NoError(t, <-result)
		db.requireBalance(t, 200)
	})
}

// A lock timeout is one of the errors that the reference page says to retry.
func TestLockTimeoutIsRetryable(t *testing.T) {
	timeouts := map[fence.Dialect]string{fence.PostgreSQL: "lock_timeout=100ms", fence.MySQL: "innodb_lock_wait_timeout=1"}
	forEachDatabase(t, func(t *testing.T, db database) {
		db.dsn = strings.Replace(db.dsn, sqliteBusyTimeout, "_pragma=busy_timeout(10)", 1)
		fences := db.open(t, timeouts[db.dialect]).mustCreateFences(t)
		previous := db.mustBegin(t)
		require.NoError(t, fences.Check(t.Context(), previous, olderHolder))
		err := fences.Tx(t.Context(), newerHolder, deposit)
		require.Equal(t, fmt.Sprint(err, " is retryable"), isRetryable(mustReadFile(t, "docs/fencing.md"), err), true)
		require.NoError(t, previous.Commit())
		require.NoError(t, fences.Tx(t.Context(), newerHolder, deposit))
		db.requireBalance(t, 100)
	})
}
