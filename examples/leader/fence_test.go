package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/quorumlock/redlock/leader"
)

// The SQL fences of package leader are tested here, because this module has a database.

type fenceFunc func(ctx context.Context, tx *sql.Tx, table string, token uint64) error

// forEachFence runs test for FenceSQL and for FencePgx.
func forEachFence(t *testing.T, test func(t *testing.T, fence fenceFunc)) {
	t.Run("FenceSQL", func(t *testing.T) { test(t, leader.FenceSQL) })
	t.Run("FencePgx", func(t *testing.T) {
		test(t, func(ctx context.Context, tx *sql.Tx, table string, token uint64) error {
			return leader.FencePgx(ctx, pgx.Tx(sqlitePgxTx{tx: tx}), table, token)
		})
	})
}

// mustCreateDB returns a new database in which the statements have been run.
func mustCreateDB(t *testing.T, statements string) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(off)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	mustExec(t, db, statements)
	return db
}

func mustExec(t *testing.T, db *sql.DB, statements string) {
	t.Helper()
	_, err := db.Exec(statements)
	if err != nil {
		t.Fatal(err)
	}
}

// fenceInTransaction calls fence in a transaction, and commits if the check passes.
func fenceInTransaction(t *testing.T, db *sql.DB, fence fenceFunc, table string, token uint64) error {
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	err = fence(t.Context(), tx, table, token)
	if err != nil {
		return err
	}
	return tx.Commit()
}

// The fence compares against the highest token in the table, regardless of the number of rows.
func TestFenceComparesWithEveryRow(t *testing.T) {
	const large = 1<<53 + 1 // A float64 cannot tell it from the number before it.
	forEachFence(t, func(t *testing.T, fence fenceFunc) {
		for rows, largest := range map[string]uint64{
			"(5, 0)":                      5,
			"(5, NULL)":                   5,
			"(5, 0), (5, 0)":              5,
			"(5, 0), (0, 0)":              5,
			"(0, 0), (5, 0), (4, 0)":      5,
			"(5, 0), (NULL, NULL)":        5,
			fmt.Sprintf("(%d, 0)", large): large,
		} {
			db := mustCreateDB(t, "CREATE TABLE term (token BIGINT, writes BIGINT); INSERT INTO term VALUES "+rows)
			assertFenceReturns := func(token uint64, want error) {
				t.Helper()
				err := fenceInTransaction(t, db, fence, "term", token)
				if !errors.Is(err, want) {
					t.Errorf("rows %s, token %d: got %v, want %v", rows, token, err, want)
				}
			}
			assertFenceReturns(largest-1, leader.ErrDeposed)
			assertFenceReturns(largest, nil)
			assertFenceReturns(largest, nil)
			assertFenceReturns(largest+1, nil)
			mustExec(t, db, "INSERT INTO term VALUES (0, 0)")
			assertFenceReturns(largest, leader.ErrDeposed)
			assertFenceReturns(largest+1, nil)
		}
	})
}

func TestFenceTreatsNullAsNoToken(t *testing.T) {
	forEachFence(t, func(t *testing.T, fence fenceFunc) {
		db := mustCreateDB(t, "CREATE TABLE term (token BIGINT, writes BIGINT); INSERT INTO term VALUES (NULL, NULL)")
		err := fenceInTransaction(t, db, fence, "term", 5)
		if err != nil {
			t.Errorf("the first leader: %v", err)
		}
		err = fenceInTransaction(t, db, fence, "term", 4)
		if !errors.Is(err, leader.ErrDeposed) {
			t.Errorf("an earlier leader: %v", err)
		}
	})
}

// A misconfigured fence rejects the transaction with an error other than ErrDeposed.
func TestMisconfiguredFence(t *testing.T) {
	forEachFence(t, func(t *testing.T, fence fenceFunc) {
		db := mustCreateDB(t, schema+"; CREATE TABLE bare (token BIGINT, writes BIGINT)")
		for _, c := range []struct {
			table     string
			token     uint64
			wantError string
		}{
			{"bare", 7, "has no row"},
			{"none", 7, "no such table"},
			{"fence; DROP TABLE journal", 7, "invalid table name"},
			{"", 7, "invalid table name"},
			{"fence", 0, "the token is 0"},
		} {
			err := fenceInTransaction(t, db, fence, c.table, c.token)
			if errors.Is(err, leader.ErrDeposed) || !strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Errorf("table %q, token %d: got %v, want %q", c.table, c.token, err, c.wantError)
			}
		}
	})
}

func TestSchemaIsIdempotent(t *testing.T) {
	db := mustCreateDB(t, schema)
	err := write(t.Context(), db, 5)
	if err != nil {
		t.Fatal(err)
	}
	mustExec(t, db, schema)
	var tokens string
	err = db.QueryRow("SELECT group_concat(token) FROM fence").Scan(&tokens)
	if err != nil || tokens != "5" {
		t.Errorf("the tokens are %q (%v), want only 5", tokens, err)
	}
}

// sqlitePgxTx implements the pgx.Tx methods that FencePgx uses, on SQLite instead of PostgreSQL.
type sqlitePgxTx struct {
	pgx.Tx
	tx *sql.Tx
}

func (p sqlitePgxTx) Exec(ctx context.Context, query string, _ ...any) (pgconn.CommandTag, error) {
	res, err := p.tx.ExecContext(ctx, query)
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	n, err := res.RowsAffected()
	return pgconn.NewCommandTag(fmt.Sprint("UPDATE ", n)), err
}

func (p sqlitePgxTx) QueryRow(ctx context.Context, query string, _ ...any) pgx.Row {
	return p.tx.QueryRowContext(ctx, query)
}
