//go:build linux

package fencing_test

// These tests read the SQL from the manual and the connection parameters from package fence, and execute them.

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
)

const repositoryRoot = "../../../.."

func mustReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repositoryRoot, path))
	require.NoError(t, err)
	return string(text)
}

// mustQuote returns the first group of each match in a file of the repository. There must be at least one.
func mustQuote(t *testing.T, path, pattern string) (quotations []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(mustReadFile(t, path), -1) {
		quotations = append(quotations, match[1])
	}
	if len(quotations) == 0 {
		t.Fatalf("%s does not match %s", path, pattern)
	}
	return quotations
}

// referenceStatement returns the reference page's statement for a dialect that begins with the verb.
func referenceStatement(t *testing.T, dialect fence.Dialect, verb string) string {
	return mustQuote(t, "docs/fencing.md", fmt.Sprintf("-- %s\n(%s [^;]*);", dialect, verb))[0]
}

// deletionStatements returns the statements of the reference page's block that deletes a dialect's old rows.
func deletionStatements(t *testing.T, dialect fence.Dialect) []string {
	block := mustQuote(t, "docs/fencing.md", fmt.Sprintf("```sql\n-- %s\n([^`]*DELETE [^`]*);\n```", dialect))[0]
	return strings.Split(block, ";\n")
}

// A new SQL block in the manual needs a test in this package.
func TestEverySQLBlockIsAccountedFor(t *testing.T) {
	tested := map[string]int{"docs/fencing.md": 7, "docs/upgrading.md": 1}
	pages, err := filepath.Glob(repositoryRoot + "/docs/*.md")
	require.NoError(t, err)
	for _, page := range pages {
		path := "docs/" + filepath.Base(page)
		require.Equal(t, "SQL blocks in "+path, strings.Count(mustReadFile(t, path), "```sql"), tested[path])
	}
}

func TestDocumentedSchema(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		documented := referenceStatement(t, db.dialect, "CREATE")
		db.mustExec(t, documented)
		fences, err := fence.New(db.DB, db.dialect)
		require.NoError(t, err)
		require.Equal(t, "the result of Schema", fences.Schema(), documented)
		require.NoError(t, fences.Tx(t.Context(), fence.Remote("abc", 7), doNothing))

		// Every release must find the rows of earlier releases. This is the SHA-256 test vector for "abc".
		const hash = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
		require.Equal(t, "the token", db.mustQueryInt(t, "SELECT token FROM redlock_fences WHERE name_hash = '"+hash+"'"), 7)
	})
}

// The documented DELETE removes only the rows that no transaction has used for 30 days.
func TestDocumentedDeletion(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		ctx, fences := t.Context(), db.mustCreateFences(t)
		for _, name := range []string{"abandoned", "used again"} {
			require.NoError(t, fences.Tx(ctx, fence.Remote(name, newerToken), doNothing))
		}
		db.mustExec(t, "UPDATE redlock_fences SET checked_at = '2020-01-01 00:00:00'")
		for _, name := range []string{"used again", "new"} {
			require.NoError(t, fences.Tx(ctx, fence.Remote(name, newerToken), doNothing))
		}
		session := db.open(t)
		session.SetMaxOpenConns(1)
		session.mustExec(t, deletionStatements(t, db.dialect)...)
		for name, want := range map[string]error{"abandoned": nil, "used again": fence.ErrStale, "new": fence.ErrStale} {
			require.ErrorIs(t, fences.Tx(ctx, fence.Remote(name, olderToken), doNothing), want)
		}
	})
}

// Holders can commit after each statement of MySQL's block, including while the deletion still has its locks.
func TestDocumentedDeletionDoesNotBlockHolders(t *testing.T) {
	db := mariaDB.newDatabase(t)
	fences := db.open(t, "innodb_lock_wait_timeout=1").mustCreateFences(t)
	require.NoError(t, fences.Tx(t.Context(), olderHolder, doNothing))
	db.SetMaxOpenConns(1)
	db.mustExec(t, "SET autocommit = 0") // The locks of a quick DELETE must last long enough to be seen.
	for _, statement := range deletionStatements(t, db.dialect) {
		db.mustExec(t, statement)
		require.NoError(t, fences.Tx(t.Context(), newerHolder, doNothing))
		require.NoError(t, fences.Tx(t.Context(), fence.Remote("new after "+statement, newerToken), doNothing))
	}
}

// The error links to the statement that finds a name's row, and deleting that row admits valid holders again.
func TestDocumentedRemedyForALockedOutHolder(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		ctx, fences := t.Context(), db.mustCreateFences(t)
		for _, name := range []string{"orders/42", "orders/43"} {
			require.NoError(t, fences.Tx(ctx, fence.Remote(name, newerToken), doNothing))
		}
		valid := fence.Remote("orders/42", 1)
		require.ErrorContains(t, fences.Tx(ctx, valid, doNothing), "docs/fencing.md#valid-holders-that-receive-errstale")

		query := referenceStatement(t, db.dialect, "SELECT")
		var token uint64
		require.NoError(t, db.QueryRow(query).Scan(new(any), &token, new(any)))
		require.Equal(t, "the stored token", token, newerToken)

		db.mustExec(t, strings.Replace(query, "SELECT *", "DELETE", 1))
		require.NoError(t, fences.Tx(ctx, valid, doNothing))
		require.ErrorIs(t, fences.Tx(ctx, fence.Remote("orders/43", 1), doNothing), fence.ErrStale)
	})
}

// The reference page's statement for one lock per row is as safe as package fence.
func TestDocumentedRowFence(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		db.mustExec(t, mustQuote(t, "docs/fencing.md", `(?m)^(ALTER TABLE account .*);`)...)
		statement := mustQuote(t, "docs/fencing.md", `(?m)^(UPDATE account .*);`)[0]
		if db.dialect == fence.PostgreSQL {
			for _, placeholder := range []string{"$1", "$2", "$3"} {
				statement = strings.Replace(statement, "?", placeholder, 1)
			}
		}
		for _, level := range db.isolationLevels() {
			run := func(token uint64, fn func(*sql.Tx) error) error {
				return db.inTransaction(t.Context(), level, func(tx *sql.Tx) error {
					result, err := tx.Exec(statement, token, 1, token)
					if err != nil {
						return err
					}
					if rows, _ := result.RowsAffected(); rows == 0 {
						return fence.ErrStale
					}
					return fn(tx)
				})
			}
			require.NoError(t, run(1, doNothing))
			require.NoError(t, run(1, doNothing)) // An unchanged token must count as an affected row.
			requireSafeUnderContention(t, db, run)
			db.mustExec(t, "UPDATE account SET token = 0")
		}
	})
}

// Each documented parameter ends the transaction of a suspended holder. The test shortens the limits from 10 s to 1 s.
func TestDocumentedTimeouts(t *testing.T) {
	for name, c := range map[string]struct {
		server *server
		// pendingQuery has a result that the holder does not read, or is empty.
		pendingQuery string
	}{
		"idle_in_transaction_session_timeout": {server: postgres},
		"tcp_user_timeout":                    {postgres, "SELECT repeat('x', 1000) FROM generate_series(1, 100000)"},
		"idle_transaction_timeout":            {server: mariaDB},
		"wait_timeout":                        {server: mariaDB},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			parameter := mustQuote(t, "fence/doc.go", `(?m)^//\t\w+ +(`+name+`=10s?)$`)[0]
			db := c.server.newDatabase(t)
			fences := db.mustCreateFences(t)
			suspended := db.open(t, strings.Replace(parameter, "=10", "=1", 1)).mustBegin(t)
			require.NoError(t, fences.Check(t.Context(), suspended, olderHolder))
			if c.pendingQuery != "" {
				rows, err := suspended.Query(c.pendingQuery)
				require.NoError(t, err)
				defer rows.Close()
			}
			require.NoError(t, fences.Tx(boundedContext(t), newerHolder, deposit))
			require.Equal(t, "the suspended transaction failed", suspended.Commit() != nil, true)
		})
	}
}

// PgBouncer rejects the connection parameter, but the documented statement ends the transaction of a suspended holder.
// The test shortens the limit from 10 s to 1 s.
func TestDocumentedTimeoutBehindPgBouncer(t *testing.T) {
	t.Parallel()
	db := postgres.newDatabase(t).behindPgBouncer(t)
	require.ErrorContains(t, db.open(t, "idle_in_transaction_session_timeout=1s").Ping(), "unsupported startup parameter")

	statement := mustQuote(t, "fence/doc.go", `(?m)^//\t(SET .*'10s')$`)[0]
	fences := db.mustCreateFences(t)
	suspended := db.mustBegin(t)
	_, err := suspended.Exec(strings.Replace(statement, "10s", "1s", 1))
	require.NoError(t, err)
	require.NoError(t, fences.Check(t.Context(), suspended, olderHolder))
	require.NoError(t, fences.Tx(boundedContext(t), newerHolder, deposit))
	require.Equal(t, "the suspended transaction failed", suspended.Commit() != nil, true)
}

// No timeout ends a holder that is suspended during COPY, but terminating its session does.
func TestTerminatingASuspendedCopy(t *testing.T) {
	db := postgres.newDatabase(t)
	ctx, fences := boundedContext(t), db.mustCreateFences(t)
	suspended, err := db.mustOpenPgx(t).Begin(ctx)
	require.NoError(t, err)
	defer suspended.Rollback(ctx)
	require.NoError(t, fence.CheckPgx(ctx, fences, suspended, olderHolder))
	conn := suspended.Conn().PgConn()
	conn.Frontend().SendQuery(&pgproto3.Query{String: "COPY account FROM STDIN"})
	require.NoError(t, conn.Frontend().Flush())
	_, err = conn.ReceiveMessage(ctx) // The server now waits for rows.
	require.NoError(t, err)

	db.mustExec(t, fmt.Sprintf("SELECT pg_terminate_backend(%d)", conn.PID()))
	require.NoError(t, fences.Tx(ctx, newerHolder, deposit))
}
