//go:build linux

package fencing_test

// The manual quotes the Go code in this file. Package docs checks that the quotations match.

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/gorm"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

const addToBalance = "UPDATE account SET balance = balance + 100 WHERE id = 1"

// application contains the quoted code.
type application struct {
	locker *redlock.Locker
	fences *fence.Table
}

func (a *application) setUp(ctx context.Context, db *sql.DB) error {
	fences, err := fence.New(db, fence.PostgreSQL) // or fence.MySQL (also for MariaDB), or fence.SQLite
	if err != nil {
		return err
	}
	if err := fences.Create(ctx); err != nil { // or put fences.Schema() in a migration
		return err
	}
	a.fences = fences
	return nil
}

func creditAccount(ctx context.Context, locker *redlock.Locker, fences *fence.Table) error {
	err := locker.Do(ctx, "account/1", func(ctx context.Context, lock *redlock.Lock) error {
		return fences.Tx(ctx, lock, func(tx *sql.Tx) error {
			var balance int64
			if err := tx.QueryRowContext(ctx, "SELECT balance FROM account WHERE id = 1").Scan(&balance); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "UPDATE account SET balance = $1 WHERE id = 1", balance+100)
			return err
		})
	})
	return err
}

func TestTxExcerpts(t *testing.T) {
	db := postgres.newDatabase(t)
	app := application{locker: newLocker(t)}
	require.NoError(t, app.setUp(t.Context(), db.DB))
	require.NoError(t, creditAccount(t.Context(), app.locker, app.fences))
	db.requireBalance(t, 100)
	require.ErrorIs(t, app.fences.Tx(t.Context(), fence.Remote("account/1", 1), deposit), fence.ErrStale)
}

// addUnderIdleTimeout changes the balance only if the transaction has the documented idle timeout.
const addUnderIdleTimeout = addToBalance + " AND current_setting('idle_in_transaction_session_timeout') = '10s'"

func shipWithGORM(ctx context.Context, orm *gorm.DB, fences *fence.Table, lock fence.Holder) error {
	ship := func(tx *gorm.DB) error { return tx.Exec(addUnderIdleTimeout).Error }
	return orm.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Exec("SET LOCAL idle_in_transaction_session_timeout = '10s'").Error; err != nil {
			return err
		}
		if err := fences.Check(ctx, tx.Statement.ConnPool, lock); err != nil {
			return err
		}
		return ship(tx)
	})
}

func TestGORMExcerpt(t *testing.T) {
	db := postgres.newDatabase(t)
	fences := db.mustCreateFences(t)
	for _, orm := range []*gorm.DB{db.mustOpenGORM(t, false), db.mustOpenGORM(t, true), db.behindPgBouncer(t).mustOpenGORM(t, false)} {
		require.NoError(t, shipWithGORM(t.Context(), orm, fences, newerHolder))
		require.ErrorIs(t, shipWithGORM(t.Context(), orm, fences, olderHolder), fence.ErrStale)
	}
	db.requireBalance(t, 300)
}

func shipWithPgx(ctx context.Context, pool *pgxpool.Pool, fences *fence.Table, lock fence.Holder) error {
	ship := func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, addUnderIdleTimeout)
		return err
	}
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '10s'"); err != nil {
			return err
		}
		if err := fence.CheckPgx(ctx, fences, tx, lock); err != nil {
			return err
		}
		return ship(tx)
	})
}

func TestPgxExcerpt(t *testing.T) {
	db := postgres.newDatabase(t)
	for _, pool := range []*pgxpool.Pool{db.mustOpenPgx(t), db.behindPgBouncer(t).mustOpenPgx(t)} {
		var app application
		require.NoError(t, app.setUp(t.Context(), stdlib.OpenDBFromPool(pool)))
		require.NoError(t, shipWithPgx(t.Context(), pool, app.fences, newerHolder))
		require.ErrorIs(t, shipWithPgx(t.Context(), pool, app.fences, olderHolder), fence.ErrStale)
		require.ErrorIs(t, app.fences.Tx(t.Context(), olderHolder, deposit), fence.ErrStale)
	}
	db.requireBalance(t, 200)
}
