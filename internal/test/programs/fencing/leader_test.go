//go:build linux

package fencing_test

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
)

// releasedSchema is the table that earlier releases documented for FenceSQL.
const releasedSchema = "CREATE TABLE indexer_term (token BIGINT NOT NULL, writes BIGINT NOT NULL)"

// documentedTermSchema returns the statements in the documentation of FenceSQL.
func documentedTermSchema(t *testing.T) []string {
	return mustQuote(t, "leader/fence.go", `//\t((?:CREATE|INSERT) .*);`)
}

// txWithFenceSQL returns a runTx that uses FenceSQL with the table indexer_term.
func txWithFenceSQL(t *testing.T, db database, level sql.IsolationLevel) runTx {
	return func(token uint64, fn func(*sql.Tx) error) error {
		return db.inTransaction(t.Context(), level, func(tx *sql.Tx) error {
			err := leader.FenceSQL(t.Context(), tx, "indexer_term", token)
			if errors.Is(err, leader.ErrDeposed) {
				return fence.ErrStale
			}
			if err != nil {
				return err
			}
			return fn(tx)
		})
	}
}

// The documented table works at every isolation level, on servers that require a primary key.
func TestFenceSQLWithTheDocumentedTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		if db.dialect == fence.PostgreSQL {
			db.mustExec(t, "CREATE PUBLICATION changes FOR ALL TABLES")
		}
		for _, level := range db.isolationLevels() {
			db.mustExec(t, documentedTermSchema(t)...)
			requireSafeUnderContention(t, db, txWithFenceSQL(t, db, level))
			db.mustExec(t, "DROP TABLE indexer_term")
		}
	})
}

// Candidates that start together can each run the documented statements at the start of their terms.
func TestCandidatesCreateTheTableInTheirTerms(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		locker, schema, run := newLocker(t), documentedTermSchema(t), txWithFenceSQL(t, db, sql.LevelDefault)
		campaign := func() error {
			term, err := leader.New(locker, "indexer", "host").Campaign(t.Context())
			if err != nil {
				return err
			}
			defer term.Resign(t.Context())
			for _, statement := range schema {
				if _, err := db.Exec(statement); err != nil {
					return err
				}
			}
			return run(term.Token(), deposit)
		}
		results := make([]error, 10)
		var candidates sync.WaitGroup
		for i := range results {
			candidates.Go(func() { results[i] = campaign() })
		}
		candidates.Wait()
		require.NoError(t, errors.Join(results...))
		db.requireBalance(t, 1000)
		require.Equal(t, "rows", db.mustQueryInt(t, "SELECT count(*) FROM indexer_term"), 1)
	})
}

// A table of an earlier release keeps its token with the documented statements, and with the added primary key.
func TestReleasedTableKeepsWorking(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		if db.dialect == fence.MySQL {
			db.mustExec(t, "SET GLOBAL innodb_force_primary_key = 0")
			defer db.mustExec(t, "SET GLOBAL innodb_force_primary_key = 1")
		}
		// Concurrent first starts could insert two rows.
		db.mustExec(t, releasedSchema, fmt.Sprintf("INSERT INTO indexer_term VALUES (%d, 1), (0, 0)", newerToken))
		requireWorks := func() {
			t.Helper()
			db.mustExec(t, documentedTermSchema(t)...)
			run := txWithFenceSQL(t, db, sql.LevelDefault)
			require.ErrorIs(t, run(olderToken, deposit), fence.ErrStale)
			require.NoError(t, run(newerToken, deposit))
		}
		requireWorks()
		db.mustExec(t, mustQuote(t, "docs/internals/older-releases.md", `(?m)^(ALTER TABLE indexer_term .*);`)...)
		if db.dialect == fence.PostgreSQL {
			db.mustExec(t, "CREATE PUBLICATION changes FOR ALL TABLES")
		}
		requireWorks()
	})
}

// FenceSQL compares against the highest token in the table, regardless of the number of rows.
func TestFenceSQLComparesWithEveryRow(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		db.mustExec(t, "CREATE TABLE indexer_term (id INT PRIMARY KEY, token BIGINT, writes BIGINT)")
		run := txWithFenceSQL(t, db, sql.LevelDefault)
		for _, rows := range []string{
			"(1, 5, 0)",
			"(1, 5, NULL)",
			"(1, 5, 0), (2, 5, 0)",
			"(1, 5, 0), (2, 0, 0)",
			"(1, 0, 0), (2, 5, 0), (3, 4, 0)",
			"(1, 5, 0), (2, NULL, NULL)",
		} {
			db.mustExec(t, "DELETE FROM indexer_term", "INSERT INTO indexer_term VALUES "+rows)
			require.ErrorIs(t, run(4, doNothing), fence.ErrStale)
			require.NoError(t, run(5, doNothing))
			require.NoError(t, run(5, doNothing))
			require.NoError(t, run(newerToken, doNothing))
			db.mustExec(t, "INSERT INTO indexer_term VALUES (9, 0, 0)")
			require.ErrorIs(t, run(olderToken, doNothing), fence.ErrStale)
			require.NoError(t, run(newerToken, doNothing))
		}

		// NULL counts as no token.
		db.mustExec(t, "DELETE FROM indexer_term", "INSERT INTO indexer_term VALUES (1, NULL, NULL)")
		require.NoError(t, run(5, doNothing))
		require.ErrorIs(t, run(4, doNothing), fence.ErrStale)
	})
}

// The error for an empty table suggests a statement that repairs it.
func TestFenceSQLWithAnEmptyTable(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		db.mustExec(t, documentedTermSchema(t)[0])
		run := txWithFenceSQL(t, db, sql.LevelDefault)
		err := run(newerToken, doNothing)
		require.ErrorContains(t, err, "has no rows")
		_, advice, _ := strings.Cut(err.Error(), "add one with ")
		db.mustExec(t, advice)
		require.NoError(t, run(newerToken, doNothing))
	})
}

func TestFencePgx(t *testing.T) {
	db := postgres.newDatabase(t)
	ctx, pool := t.Context(), db.mustOpenPgx(t)
	db.mustExec(t, documentedTermSchema(t)...)
	run := func(token uint64) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return leader.FencePgx(ctx, tx, "public.indexer_term", token) })
	}
	require.NoError(t, run(newerToken))
	require.NoError(t, run(newerToken))
	require.ErrorIs(t, run(olderToken), leader.ErrDeposed)
	db.mustExec(t, "DELETE FROM indexer_term")
	require.ErrorContains(t, run(newerToken), "has no rows")
}
