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

// eachFence runs test for FenceSQL and for FencePgx.
func eachFence(t *testing.T, test func(t *testing.T, fence fenceFunc)) {
	t.Run("FenceSQL", func(t *testing.T) { test(t, leader.FenceSQL) })
	t.Run("FencePgx", func(t *testing.T) {
		test(t, func(ctx context.Context, tx *sql.Tx, table string, token uint64) error {
			return leader.FencePgx(ctx, pgx.Tx(onSQL{tx: tx}), table, token)
		})
	})
}

// database returns a new database in which the statements have been run.
func database(t *testing.T, statements string) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(off)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	execute(t, db, statements)
	return db
}

func execute(t *testing.T, db *sql.DB, statements string) {
	t.Helper()
	_, err := db.Exec(statements)
	if err != nil {
		t.Fatal(err)
	}
}

// transact calls fence in a transaction, and commits if the check passes.
func transact(t *testing.T, db *sql.DB, fence fenceFunc, table string, token uint64) error {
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
	eachFence(t, func(t *testing.T, fence fenceFunc) {
		for rows, largest := range map[string]uint64{
			"(5, 0)":                      5,
			"(5, NULL)":                   5,
			"(5, 0), (5, 0)":              5,
			"(5, 0), (0, 0)":              5,
			"(0, 0), (5, 0), (4, 0)":      5,
			"(5, 0), (NULL, NULL)":        5,
			fmt.Sprintf("(%d, 0)", large): large,
		} {
			db := database(t, "CREATE TABLE term (token BIGINT, writes BIGINT); INSERT INTO term VALUES "+rows)
			expect := func(token uint64, want error) {
				t.Helper()
				err := transact(t, db, fence, "term", token)
				if !errors.Is(err, want) {
					t.Errorf("rows %s, token %d: got %v, want %v", rows, token, err, want)
				}
			}
			expect(largest-1, leader.ErrDeposed)
			expect(largest, nil)
			expect(largest, nil)
			expect(largest+1, nil)
			execute(t, db, "INSERT INTO term VALUES (0, 0)")
			expect(largest, leader.ErrDeposed)
			expect(largest+1, nil)
		}
	})
}

func TestFenceTakesNullForNoToken(t *testing.T) {
	eachFence(t, func(t *testing.T, fence fenceFunc) {
		db := database(t, "CREATE TABLE term (token BIGINT, writes BIGINT); INSERT INTO term VALUES (NULL, NULL)")
		err := transact(t, db, fence, "term", 5)
		if err != nil {
			t.Errorf("the first leader: %v", err)
		}
		err = transact(t, db, fence, "term", 4)
		if !errors.Is(err, leader.ErrDeposed) {
			t.Errorf("an earlier leader: %v", err)
		}
	})
}

// A misconfigured fence rejects the transaction with an error other than ErrDeposed.
func TestFenceThatIsNotSetUp(t *testing.T) {
	eachFence(t, func(t *testing.T, fence fenceFunc) {
		db := database(t, schema+"; CREATE TABLE bare (token BIGINT, writes BIGINT)")
		for _, c := range []struct {
			table string
			token uint64
			says  string
		}{
			{"bare", 7, "has no row"},
			{"none", 7, "no such table"},
			{"fence; DROP TABLE journal", 7, "invalid table name"},
			{"", 7, "invalid table name"},
			{"fence", 0, "the token is 0"},
		} {
			err := transact(t, db, fence, c.table, c.token)
			if errors.Is(err, leader.ErrDeposed) || !strings.Contains(fmt.Sprint(err), c.says) {
				t.Errorf("table %q, token %d: got %v, want %q", c.table, c.token, err, c.says)
			}
		}
	})
}

func TestSchemaMayBeRunAgain(t *testing.T) {
	db := database(t, schema)
	err := write(t.Context(), db, 5)
	if err != nil {
		t.Fatal(err)
	}
	execute(t, db, schema)
	var tokens string
	err = db.QueryRow("SELECT group_concat(token) FROM fence").Scan(&tokens)
	if err != nil || tokens != "5" {
		t.Errorf("the tokens are %q (%v), want only 5", tokens, err)
	}
}

// onSQL is a pgx.Tx for which SQLite stands in for PostgreSQL.
type onSQL struct {
	pgx.Tx
	tx *sql.Tx
}

func (o onSQL) Exec(ctx context.Context, query string, _ ...any) (pgconn.CommandTag, error) {
	res, err := o.tx.ExecContext(ctx, query)
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	n, err := res.RowsAffected()
	return pgconn.NewCommandTag(fmt.Sprint("UPDATE ", n)), err
}

func (o onSQL) QueryRow(ctx context.Context, query string, _ ...any) pgx.Row {
	return o.tx.QueryRowContext(ctx, query)
}
