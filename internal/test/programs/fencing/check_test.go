//go:build linux

package fencing_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// A caller that ignores the error from Check cannot commit.
func TestFailedCheckRollsBack(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		tx := db.mustBegin(t)
		require.NoError(t, fences.Check(t.Context(), tx, newerHolder))
		require.NoError(t, deposit(tx))
		require.NoError(t, tx.Commit())

		for holder, want := range map[fence.Holder]error{olderHolder: fence.ErrStale, fence.Remote(accountLock, 0): redlock.ErrConfig} {
			tx := db.mustBegin(t)
			require.ErrorIs(t, fences.Check(t.Context(), tx, holder), want)
			require.ErrorIs(t, deposit(tx), sql.ErrTxDone)
			require.ErrorIs(t, tx.Commit(), sql.ErrTxDone)
		}
		db.requireBalance(t, 100)
	})
}

func TestFailedCheckPgxRollsBack(t *testing.T) {
	db := postgres.newDatabase(t)
	ctx, fences := t.Context(), db.mustCreateFences(t)
	require.NoError(t, fences.Tx(ctx, newerHolder, doNothing))
	tx, err := db.mustOpenPgx(t).Begin(ctx)
	require.NoError(t, err)
	defer tx.Rollback(ctx)
	require.ErrorIs(t, fence.CheckPgx(ctx, fences, tx, olderHolder), fence.ErrStale)
	require.ErrorIs(t, tx.Commit(ctx), pgx.ErrTxClosed)
}

func TestCheckRejectsPoolsAndConnections(t *testing.T) {
	db := postgres.newDatabase(t)
	fences := db.mustCreateFences(t)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	plain, prepared := db.mustOpenGORM(t, false), db.mustOpenGORM(t, true)
	for _, pool := range []fence.SQLTx{db.DB, conn, plain.Statement.ConnPool, prepared.Statement.ConnPool, nil} {
		err := fences.Check(t.Context(), pool, newerHolder)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "is not a transaction")
	}
	require.Equal(t, "rows", db.mustQueryInt(t, "SELECT count(*) FROM redlock_fences"), 0)

	// With pgx, the compiler rejects them.
	for _, pool := range []any{&pgxpool.Pool{}, &pgxpool.Conn{}, &pgx.Conn{}} {
		_, isAccepted := pool.(fence.PgxTx[pgx.Row])
		require.Equal(t, fmt.Sprintf("%T is accepted", pool), isAccepted, false)
	}
}

// If Begin fails, GORM leaves a nil *sql.Tx in the statement, and pgx returns a nil transaction.
func TestCheckAfterAFailedBegin(t *testing.T) {
	db := postgres.newDatabase(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	tx := db.mustOpenGORM(t, false).WithContext(ctx).Begin()
	fences := db.mustCreateFences(t)
	require.ErrorContains(t, fences.Check(ctx, tx.Statement.ConnPool, newerHolder), "the transaction is nil")

	pgxTx, _ := db.mustOpenPgx(t).Begin(ctx)
	require.ErrorContains(t, fence.CheckPgx(ctx, fences, pgxTx, newerHolder), "the transaction is nil")
}

// The manual's GORM excerpt is for PostgreSQL. Other databases omit its first statement.
func TestCheckWithGORMOnMariaDB(t *testing.T) {
	db := mariaDB.newDatabase(t)
	fences := db.mustCreateFences(t)
	for _, prepareStatements := range []bool{false, true} {
		check := func(holder fence.Holder) error {
			return db.mustOpenGORM(t, prepareStatements).Transaction(func(tx *gorm.DB) error {
				return fences.Check(t.Context(), tx.Statement.ConnPool, holder)
			})
		}
		require.NoError(t, check(newerHolder))
		require.ErrorIs(t, check(olderHolder), fence.ErrStale)
	}
}

// With PrepareStmt, GORM's QueryRowContext would panic instead of reporting the missing table.
func TestCheckWithGORMReportsAMissingTable(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		fences, err := fence.New(nil, db.dialect)
		require.NoError(t, err)
		err = db.mustOpenGORM(t, true).Transaction(func(tx *gorm.DB) error {
			return fences.Check(t.Context(), tx.Statement.ConnPool, newerHolder)
		})
		require.ErrorContains(t, err, "redlock_fences", "exist")
	})
}

func (db database) mustOpenPgx(t *testing.T) *pgxpool.Pool {
	pool, err := pgxpool.New(t.Context(), db.dsn)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func (db database) mustOpenGORM(t *testing.T, prepareStatements bool) *gorm.DB {
	dialector := gormpostgres.New(gormpostgres.Config{Conn: db.DB})
	if db.dialect == fence.MySQL {
		dialector = gormmysql.New(gormmysql.Config{Conn: db.DB})
	}
	orm, err := gorm.Open(dialector, &gorm.Config{PrepareStmt: prepareStatements, Logger: logger.Discard})
	require.NoError(t, err)
	return orm
}
