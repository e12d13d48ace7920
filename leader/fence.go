package leader

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// ErrDeposed: the store has seen the token of a later term. Nothing was written.
var ErrDeposed = errors.New("leader: there has been a later leader")

// errNoToken: a token of 0 would refuse nobody.
var errNoToken = errors.New("leader: the token is 0: that of no lock, or of a Locker made WithoutFencing")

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
	return fenceTable(table, token, func(update string) (int64, error) {
		res, err := tx.ExecContext(ctx, update)
		if err != nil {
			return 0, err
		}
		return res.RowsAffected()
	}, func(query string, n *int) error { return tx.QueryRowContext(ctx, query).Scan(n) })
}

// PgxTx is what FencePgx needs of a pgx.Tx, written so that this package does not import pgx.
type PgxTx[Tag, Row any] interface {
	Exec(ctx context.Context, sql string, args ...any) (Tag, error)
	QueryRow(ctx context.Context, sql string, args ...any) Row
	// Commit is not called. It keeps out a pool or a connection, which would fence nothing.
	Commit(ctx context.Context) error
}

// FencePgx is [FenceSQL] for a pgx.Tx. Go infers the type parameters:
//
//	err := leader.FencePgx(ctx, tx, "indexer_term", term.Token())
func FencePgx[Tag interface{ RowsAffected() int64 }, Row interface{ Scan(...any) error }](
	ctx context.Context, tx PgxTx[Tag, Row], table string, token uint64,
) error {
	return fenceTable(table, token, func(update string) (int64, error) {
		tag, err := tx.Exec(ctx, update)
		if err != nil {
			return 0, err
		}
		return tag.RowsAffected(), nil
	}, func(query string, n *int) error { return tx.QueryRow(ctx, query).Scan(n) })
}

// fenceTable is the fence for any driver. exec returns how many rows it has changed.
func fenceTable(table string, token uint64, exec func(string) (int64, error), scan func(string, *int) error) error {
	if token == 0 {
		return errNoToken
	}
	if !identifier.MatchString(table) {
		return fmt.Errorf("leader: %q is not the name of a table", table)
	}
	failed := func(err error) error { return fmt.Errorf("leader: fence %s: %w", table, err) }

	// The token is in the text of the statements, since each database has its own syntax
	// for arguments. The column writes makes every update change the row: MySQL does not
	// count a row that stays the same.
	number := strconv.FormatUint(token, 10)
	update := "UPDATE " + table + " SET writes = coalesce(writes, 0) + 1"

	claimed, err := exec(update + ", token = " + number + " WHERE token <= " + number + " OR token IS NULL")
	if err != nil {
		return failed(err)
	}
	if claimed == 0 {
		var rows int
		err := scan("SELECT count(*) FROM "+table, &rows)
		if err != nil {
			return failed(err)
		}
		if rows == 0 {
			return failed(fmt.Errorf("the table has no row: add one with INSERT INTO %s (token, writes) VALUES (0, 0)", table))
		}
		return ErrDeposed
	}

	// A claimed row does not prove that there is no later leader: the row may have been
	// inserted after that leader wrote its token to the others. MySQL allows no subquery
	// on the table of an UPDATE, so a second statement looks for such a token. It is an
	// UPDATE too, because in MySQL a SELECT may read an old snapshot, and SQLite has no
	// SELECT FOR UPDATE.
	later, err := exec(update + " WHERE token > " + number)
	if err != nil {
		return failed(err)
	}
	if later > 0 {
		return ErrDeposed
	}
	return nil
}

var identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.]*$`)
