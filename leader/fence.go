package leader

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// ErrDeposed is returned by the fences if the store has seen the token of a later term. Nothing was written.
var ErrDeposed = errors.New("leader: there has been a later leader")

// errZeroToken rejects a token of 0, because a fence with that token would keep no earlier leader out.
var errZeroToken = errors.New("leader: the token is 0, which is not a valid fencing token:" +
	" pass the token of a lock whose Locker uses neither WithoutFencing nor WithBestEffort")

// FenceSQL lets a transaction continue only if no later leader has written. Call it first
// in each transaction, with the token of the term. After any error, roll back; after
// ErrDeposed, also stop leading. Each office needs a table of its own, with a row. These
// statements make it, and may be run again at each start:
//
//	CREATE TABLE IF NOT EXISTS indexer_term (token BIGINT NOT NULL, writes BIGINT NOT NULL);
//	INSERT INTO indexer_term SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM indexer_term);
//
// In a table with several rows the largest token counts, and NULL counts as 0. A table
// without a row is an error other than ErrDeposed.
//
// The rows stay locked until the transaction ends. So the transactions that use this
// table run one after the other: those of one leader, and also those of an old and a new
// leader. Above READ COMMITTED, PostgreSQL fails the one that had to wait with a
// serialization error: run it again. With pgx, use [FencePgx].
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

// PgxTx is what FencePgx needs of a pgx.Tx, written so that this package does not import pgx.
type PgxTx[Tag, Row any] interface {
	Exec(ctx context.Context, sql string, args ...any) (Tag, error)
	QueryRow(ctx context.Context, sql string, args ...any) Row
	// Commit is never called. It is required so that a pool or a connection cannot be passed by mistake: outside a
	// transaction, the fence would protect nothing.
	Commit(ctx context.Context) error
}

// FencePgx is [FenceSQL] for a pgx.Tx. Go infers the type parameters:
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
	if !tableNamePattern.MatchString(table) {
		return fmt.Errorf("leader: invalid table name %q: use only ASCII letters, digits, underscores and dots,"+
			" starting with a letter or underscore", table)
	}
	wrapError := func(err error) error { return fmt.Errorf("leader: fence %s: %w", table, err) }

	// The token is in the text of the statements, since each database has its own syntax
	// for arguments. The column writes makes every update change the row: MySQL does not
	// count a row that stays the same.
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
				"the table has no rows: add one with INSERT INTO %s (token, writes) VALUES (0, 0)", table))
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
