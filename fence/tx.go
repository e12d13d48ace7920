package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// savepoint separates the check from the function's writes.
const savepoint = "redlock_fence_checked"

// Tx runs fn in a transaction that is protected by the holder's fencing token. It begins the transaction, checks the
// token, calls fn, and commits if fn returns nil. It rolls back if fn returns an error or panics. fn must use tx for all
// its statements, and must not commit or roll back.
//
// A missing row is a result that a later transaction may depend on. If fn's error matches [sql.ErrNoRows], Tx therefore
// undoes everything that fn did, but commits the holder's token, so that a previous holder can no longer insert the row.
//
// Tx waits while another transaction for the same lock name is open, so do not nest calls. For several names, pass a
// multi-lock, or begin your own transaction and call [Table.Check] for each name in ascending order. On PostgreSQL, the
// transaction fails if it is idle for 10 s; see [WithIdleTimeout].
//
// Tx can return the following errors:
//
//   - [ErrStale] if a later holder has committed, or if this process knows before the commit that the lock is lost or
//     released. Nothing was written.
//   - [github.com/quorumlock/redlock/redlock.ErrConfig] if the [Holder] is not supported. Nothing was written.
//   - The unchanged error from fn if it matches sql.ErrNoRows. Only the token was written. If the token cannot be
//     committed, for example because fn left [sql.Rows] open, Tx returns an error that does not match sql.ErrNoRows.
//   - Any other error from fn, or the error from a statement before the commit. Nothing was written. After a deadlock
//     or a serialization failure, call Tx again.
//   - The error from the commit. If the connection failed or ctx was cancelled, the outcome is unknown. Check the
//     data in another call of Tx, which waits for a pending commit.
func (t *Table) Tx(ctx context.Context, holder Holder, fn func(tx *sql.Tx) error) error {
	if t.db == nil {
		return errNoDatabase
	}
	grants, err := grantsOf(holder)
	if err != nil {
		return err
	}
	tx, err := t.db.BeginTx(ctx, &sql.TxOptions{Isolation: t.isolation})
	if err != nil {
		return errors.Join(checkHeld(grants), fmt.Errorf("fence: begin: %w", err))
	}
	defer tx.Rollback() // This has no effect after Commit.

	began := time.Now()
	runErr := t.checkAndRun(ctx, tx, grants, fn)
	abortErr := recoverFromNoRows(ctx, tx, runErr)
	// A lost lock usually surfaces as a cancelled context or a closed connection, which would hide the cause.
	if staleErr := checkHeld(grants); staleErr != nil && !errors.Is(abortErr, ErrStale) {
		return errors.Join(staleErr, abortErr)
	}
	if abortErr != nil {
		return t.explainIdleTimeout(abortErr, began)
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("fence: commit: %w", t.explainIdleTimeout(err, began))
	}
	return runErr // This is nil or matches sql.ErrNoRows.
}

// recoverFromNoRows returns the error that prevents the commit, if any. After sql.ErrNoRows, it undoes fn's writes so
// that the check can be committed. Its error never matches sql.ErrNoRows, or the caller would rely on an unfenced read.
func recoverFromNoRows(ctx context.Context, tx *sql.Tx, runErr error) error {
	if !errors.Is(runErr, sql.ErrNoRows) {
		return runErr
	}
	if _, err := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+savepoint); err != nil {
		return fmt.Errorf("fence: keep the check after %q: %w", runErr, err)
	}
	return nil
}

// sqlStateError is implemented by the errors of PostgreSQL drivers.
type sqlStateError interface {
	error
	SQLState() string
}

// explainIdleTimeout adds the origin of the idle timeout to its error, since the server's configuration does not show it.
func (t *Table) explainIdleTimeout(err error, began time.Time) error {
	if t.dialect != PostgreSQL || t.idleTimeout == 0 {
		return err
	}
	const idleInTransactionTimeout = "25P03"
	const advice = "Tx allows %v between two statements, which fence.WithIdleTimeout can raise"
	serverErr, isServerErr := errors.AsType[sqlStateError](err)
	if isServerErr && serverErr.SQLState() == idleInTransactionTimeout {
		return fmt.Errorf("%w: "+advice, err, t.idleTimeout)
	}
	// lib/pq reports only that the connection is broken, so a timeout looks the same as a server that has shut down.
	if isConnectionError(err) && time.Since(began) >= t.idleTimeout {
		return fmt.Errorf("%w: the transaction may have been idle for too long: "+advice, err, t.idleTimeout)
	}
	return err
}

// isConnectionError matches both of lib/pq's errors for a closed connection. Which one it returns depends on whether it
// reads the server's last message before the connection is reset.
func isConnectionError(err error) bool {
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, syscall.ECONNRESET)
}

// checkAndRun executes the statements of Tx that precede the commit.
func (t *Table) checkAndRun(ctx context.Context, tx *sql.Tx, grants []grant, fn func(tx *sql.Tx) error) error {
	if t.dialect == PostgreSQL && t.idleTimeout > 0 {
		statement := fmt.Sprintf("SET LOCAL idle_in_transaction_session_timeout = %d", t.idleTimeout.Milliseconds())
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("fence: set the idle timeout: %w", err)
		}
	}
	if err := t.checkGrants(grants, t.sqlUpsert(ctx, tx)); err != nil {
		return err
	}
	// Repeating the check after a full rollback would be too late, because a waiting stale holder would commit first.
	if _, err := tx.ExecContext(ctx, "SAVEPOINT "+savepoint); err != nil {
		return fmt.Errorf("fence: set a savepoint: %w", err)
	}
	return fn(tx)
}
