package leader

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
)

// ErrDeposed is returned by [FenceSQL], [FencePgx] and [FenceRedis] if the data store has already seen a fencing token
// from a later term. No data was written.
var ErrDeposed = errors.New("leader: there has been a later leader")

// errZeroToken rejects a token of 0, which would not fence off any earlier leader.
var errZeroToken = errors.New("leader: the token is 0, which is not a valid fencing token:" +
	" pass the token of a lock whose Locker uses neither WithoutFencing nor WithBestEffort")

// FenceSQL protects a SQL transaction against a stale leader by returning [ErrDeposed] if a newer leader has already
// written. Call it at the start of each transaction with the term's fencing token. Roll back the transaction on any
// error. On ErrDeposed, also stop acting as the leader. For pgx, use [FencePgx].
//
// For new code, prefer package [github.com/quorumlock/redlock/fence], in which one table serves all lock names.
//
// A FenceSQL table serves one lock name, so each election requires its own table, initialized with one row:
//
//	CREATE TABLE IF NOT EXISTS indexer_term (token BIGINT NOT NULL, writes BIGINT NOT NULL, id INT PRIMARY KEY DEFAULT 1);
//	INSERT INTO indexer_term (token, writes) SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM indexer_term);
//
// These statements can be repeated, but may fail if several hosts run them concurrently. Run them in a migration, or
// at the start of each term, so that only the leader runs them.
//
// The table's rows remain locked until the transaction ends. This serializes all transactions that use the table,
// whether they belong to the same leader or to different leaders. At isolation levels above READ COMMITTED, PostgreSQL
// aborts the waiting transaction with a serialization error; retry the transaction in that case. A leader that is
// suspended inside its transaction blocks its successor, so limit idle transactions on the server as described under
// "Suspended transactions" in package [github.com/quorumlock/redlock/fence].
//
// If the table has multiple rows, the highest token is used, and NULL is treated as 0. An empty table results in an
// error other than ErrDeposed.
func FenceSQL(ctx context.Context, tx *sql.Tx, table string, token uint64) error {
	exec := func(statement string) (int64, error) {
		result, err := tx.ExecContext(ctx, statement)
		if err != nil {
			return 0, err
		}
		return result.RowsAffected()
	}
	queryInt := func(query string, result *int) error { return tx.QueryRowContext(ctx, query).Scan(result) }
	return fenceTable(table, token, exec, queryInt)
}

// PgxTx is the subset of pgx.Tx required by FencePgx. It is generic so that this package does not depend on pgx.
type PgxTx[Tag, Row any] interface {
	Exec(ctx context.Context, sql string, args ...any) (Tag, error)
	QueryRow(ctx context.Context, sql string, args ...any) Row
	// Commit is never called. It prevents a pool or connection from being passed by mistake, because fencing provides
	// no protection outside a transaction.
	Commit(ctx context.Context) error
}

// FencePgx is like [FenceSQL], but accepts a pgx.Tx. Its table also serves one lock name. The type parameters are
// inferred:
//
//	err := leader.FencePgx(ctx, tx, "indexer_term", term.Token())
func FencePgx[Tag interface{ RowsAffected() int64 }, Row interface{ Scan(...any) error }](
	ctx context.Context, tx PgxTx[Tag, Row], table string, token uint64,
) error {
	exec := func(statement string) (int64, error) {
		tag, err := tx.Exec(ctx, statement)
		if err != nil {
			return 0, err
		}
		return tag.RowsAffected(), nil
	}
	queryInt := func(query string, result *int) error { return tx.QueryRow(ctx, query).Scan(result) }
	return fenceTable(table, token, exec, queryInt)
}

// fenceTable implements FenceSQL and FencePgx for any driver. exec executes a statement and returns the number
// of rows that the statement changed. queryInt runs a query whose result is one integer.
func fenceTable(table string, token uint64, exec func(string) (int64, error), queryInt func(string, *int) error) error {
	if token == 0 {
		return errZeroToken
	}
	if err := limits.CheckLength("leader: the table name", table, limits.NameBytes); err != nil {
		return err
	}
	if !tableNamePattern.MatchString(table) {
		return fmt.Errorf("leader: invalid table name %s: use only ASCII letters, digits, underscores and dots,"+
			" starting with a letter or underscore", excerpt.Quote(table))
	}
	wrapError := func(err error) error { return fmt.Errorf("leader: fence %.200s: %w", table, err) }

	// The token is inlined in the statements, because placeholder syntax differs between databases. Incrementing the
	// writes column makes every update change the row, because MySQL does not count unchanged rows as affected.
	tokenText := strconv.FormatUint(token, 10)
	updatePrefix := "UPDATE " + table + " SET writes = coalesce(writes, 0) + 1"

	updatedRows, err := exec(updatePrefix + ", token = " + tokenText +
		" WHERE token <= " + tokenText + " OR token IS NULL")
	if err != nil {
		return wrapError(err)
	}
	if updatedRows == 0 {
		var totalRows int
		err := queryInt("SELECT count(*) FROM "+table, &totalRows)
		if err != nil {
			return wrapError(err)
		}
		if totalRows == 0 {
			return wrapError(fmt.Errorf(
				"the table has no rows: add one with INSERT INTO %.200s (token, writes) VALUES (0, 0)", table))
		}
		return ErrDeposed
	}

	// An updated row does not prove that there is no later leader: the row may have been inserted after that
	// leader wrote its token to the other rows. MySQL allows no subquery on the table of an UPDATE, so a second
	// statement searches for a larger token. That statement is an UPDATE too, because in MySQL a SELECT may read
	// an old snapshot, and SQLite has no SELECT FOR UPDATE.
	laterTokenRows, err := exec(updatePrefix + " WHERE token > " + tokenText)
	if err != nil {
		return wrapError(err)
	}
	if laterTokenRows > 0 {
		return ErrDeposed
	}
	return nil
}

// tableNamePattern matches the table names that are safe to put into the text of an SQL statement.
var tableNamePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.]*$`)
