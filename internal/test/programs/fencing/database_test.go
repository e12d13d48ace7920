//go:build linux

package fencing_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// These are the tokens of two consecutive holders. A float64 cannot tell them apart.
const olderToken, newerToken uint64 = 1 << 53, 1<<53 + 1

const accountLock = "account/1"

// These are two consecutive holders of accountLock. Only the database can tell that the older one is stale.
var (
	olderHolder = fence.Remote(accountLock, olderToken)
	newerHolder = fence.Remote(accountLock, newerToken)
)

// database is a database for one test. Its table account has the row with ID 1 and a balance of 0.
type database struct {
	*sql.DB
	dialect     fence.Dialect
	driver, dsn string
}

var databaseCount atomic.Int64

func (s *server) newDatabase(t testing.TB) database {
	t.Helper()
	s.requireRunning(t)
	name := fmt.Sprint("test", databaseCount.Add(1))
	admin := database{driver: s.driver, dsn: s.adminDSN()}.open(t)
	defer admin.Close()
	admin.mustExec(t, "CREATE DATABASE "+name)
	return database{dialect: s.dialect, driver: s.driver, dsn: s.dsn(name)}.open(t).withAccount(t)
}

const sqliteBusyTimeout = "_pragma=busy_timeout(120000)"

func newSQLite(t testing.TB) database {
	dsn := "file:" + filepath.Join(t.TempDir(), "db") + "?" + sqliteBusyTimeout
	return database{dialect: fence.SQLite, driver: "sqlite", dsn: dsn}.open(t).withAccount(t)
}

// forEachServer runs a test on PostgreSQL and MariaDB.
func forEachServer(t *testing.T, test func(*testing.T, database)) {
	for _, s := range []*server{postgres, mariaDB} {
		t.Run(s.name, func(t *testing.T) { test(t, s.newDatabase(t)) })
	}
}

// forEachDatabase runs a test on both servers and on SQLite.
func forEachDatabase(t *testing.T, test func(*testing.T, database)) {
	forEachServer(t, test)
	t.Run("sqlite", func(t *testing.T) { test(t, newSQLite(t)) })
}

// forEachPostgresClient runs a test on PostgreSQL with pgx, with lib/pq and behind PgBouncer.
func forEachPostgresClient(t *testing.T, test func(*testing.T, database)) {
	t.Run("pgx", func(t *testing.T) { test(t, postgres.newDatabase(t)) })
	t.Run("pq", func(t *testing.T) { test(t, postgres.newDatabase(t).withLibPQ(t)) })
	t.Run(pgBouncer.name, func(t *testing.T) { test(t, postgres.newDatabase(t).behindPgBouncer(t)) })
}

// forEachClient runs a test with every PostgreSQL client, on MariaDB and on SQLite.
func forEachClient(t *testing.T, test func(*testing.T, database)) {
	forEachPostgresClient(t, test)
	t.Run(mariaDB.name, func(t *testing.T) { test(t, mariaDB.newDatabase(t)) })
	t.Run("sqlite", func(t *testing.T) { test(t, newSQLite(t)) })
}

// open returns the same database with a new pool, and with further parameters in its connection string.
func (db database) open(t testing.TB, parameters ...string) database {
	t.Helper()
	pool, err := sql.Open(db.driver, strings.Join(append([]string{db.dsn}, parameters...), "&"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	pool.SetMaxIdleConns(50)
	db.DB = pool
	return db
}

// withLibPQ returns the same PostgreSQL database with a pool that uses lib/pq instead of pgx.
func (db database) withLibPQ(t testing.TB) database {
	db.driver = "postgres"
	return db.open(t)
}

// behindPgBouncer returns the same PostgreSQL database with a pool that connects through PgBouncer.
func (db database) behindPgBouncer(t testing.TB) database {
	t.Helper()
	pgBouncer.requireRunning(t)
	db.dsn = strings.Replace(db.dsn, postgres.addr, pgBouncer.addr, 1)
	db.dsn += "&default_query_exec_mode=exec" // Before version 1.21, PgBouncer cannot pool prepared statements.
	return db.open(t)
}

func (db database) withAccount(t testing.TB) database {
	db.mustExec(t, "CREATE TABLE account (id INT PRIMARY KEY, balance BIGINT NOT NULL)", "INSERT INTO account VALUES (1, 0)")
	return db
}

// isolationLevels returns the levels that the database distinguishes.
func (db database) isolationLevels() []sql.IsolationLevel {
	levels := []sql.IsolationLevel{sql.LevelSerializable}
	if db.dialect != fence.SQLite {
		levels = append(levels, sql.LevelRepeatableRead, sql.LevelReadCommitted)
	}
	if db.dialect == fence.MySQL {
		levels = append(levels, sql.LevelReadUncommitted)
	}
	return levels
}

func (db database) mustExec(t testing.TB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := db.Exec(statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

func (db database) mustQueryInt(t testing.TB, query string) int64 {
	t.Helper()
	var result int64
	require.NoError(t, db.QueryRow(query).Scan(&result))
	return result
}

// mustBegin begins a transaction that ends with the test at the latest.
func (db database) mustBegin(t testing.TB) *sql.Tx {
	t.Helper()
	tx, err := db.Begin()
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func (db database) mustCreateFences(t testing.TB, opts ...fence.Option) *fence.Table {
	t.Helper()
	fences, err := fence.New(db.DB, db.dialect, opts...)
	require.NoError(t, err)
	require.NoError(t, fences.Create(t.Context()))
	return fences
}

func (db database) requireBalance(t testing.TB, want int64) {
	t.Helper()
	require.Equal(t, "the balance", db.mustQueryInt(t, "SELECT balance FROM account WHERE id = 1"), want)
}

// waitForBlockedStatement waits until a statement on the server is waiting for a row lock.
func (db database) waitForBlockedStatement(t testing.TB) {
	t.Helper()
	query := "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
	if db.dialect == fence.MySQL {
		query = "SELECT variable_value FROM information_schema.global_status" +
			" WHERE variable_name = 'innodb_row_lock_current_waits'"
	}
	require.Eventually(t, hangTimeout, "a statement is blocked", func() bool { return db.mustQueryInt(t, query) > 0 })
}

// inTransaction runs fn in a transaction without a fence.
func (db database) inTransaction(ctx context.Context, level sql.IsolationLevel, fn func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// deposit adds 100 to the account with a read and a write, so that concurrent deposits lose updates.
func deposit(tx *sql.Tx) error {
	var balance int64
	if err := tx.QueryRow("SELECT balance FROM account WHERE id = 1").Scan(&balance); err != nil {
		return err
	}
	_, err := tx.Exec(fmt.Sprintf("UPDATE account SET balance = %d WHERE id = 1", balance+100))
	return err
}

// insertDuplicate is a statement that fails.
const insertDuplicate = "INSERT INTO account VALUES (1, 0)"

func doNothing(*sql.Tx) error { return nil }

// boundedContext returns a context that ends a blocked statement instead of letting the test hang.
func boundedContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	t.Cleanup(cancel)
	return ctx
}

// newLocker returns a Locker on an embedded node, with a TTL that a busy machine does not exceed.
func newLocker(t testing.TB) *redlock.Locker {
	return redlocktest.NewLocker(t, redlock.WithTTL(time.Minute))
}
