//go:build linux

package fencing_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestFiftyHostsCreateTheTableTogether(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		for round := range 5 {
			fences, err := fence.New(db.DB, db.dialect, fence.WithTable(fmt.Sprint("fences", round)))
			require.NoError(t, err)
			results := make([]error, 50)
			var hosts sync.WaitGroup
			for i := range results {
				hosts.Go(func() { results[i] = fences.Create(t.Context()) })
			}
			hosts.Wait()
			require.NoError(t, errors.Join(results...))
			require.NoError(t, fences.Tx(t.Context(), newerHolder, doNothing))
		}
	})
}

// A host that starts while another holds a row neither waits for that row nor resets its token.
func TestCreateLeavesAnExistingTableAlone(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		tx := db.mustBegin(t)
		require.NoError(t, fences.Check(t.Context(), tx, newerHolder))
		require.NoError(t, fences.Create(boundedContext(t)))
		require.NoError(t, tx.Commit())
		require.NoError(t, fences.Create(t.Context()))
		require.ErrorIs(t, fences.Tx(t.Context(), olderHolder, doNothing), fence.ErrStale)
	})
}

// Each name is used with a lower token than the one before, so two names that shared a row would cause ErrStale.
func TestEachNameHasItsOwnRow(t *testing.T) {
	long := strings.Repeat("x", 64<<10-1)
	names := []string{
		"order", "Order", "order ", "order\x00", "ordér", "orde\u0301r", "\xff", "\xfe", "🔒", "🔑", long + "a", long + "b",
		"'); DROP TABLE account; --", "%s ? $1",
	}
	forEachDatabase(t, func(t *testing.T, db database) {
		fences := db.mustCreateFences(t)
		for i, name := range names {
			token := newerToken - uint64(i)
			require.NoError(t, fences.Tx(t.Context(), fence.Remote(name, token), deposit))
			require.ErrorIs(t, fences.Tx(t.Context(), fence.Remote(name, token-1), deposit), fence.ErrStale)
		}
		db.requireBalance(t, int64(100*len(names)))
	})
}

func TestTablesAreIndependent(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		schema := "main"
		if db.dialect != fence.SQLite {
			schema = fmt.Sprint("billing", databaseCount.Add(1))
			db.mustExec(t, "CREATE SCHEMA "+schema)
		}
		billing := db.mustCreateFences(t, fence.WithTable(schema+".fences"))
		require.NoError(t, billing.Tx(t.Context(), newerHolder, doNothing))
		require.NoError(t, db.mustCreateFences(t).Tx(t.Context(), olderHolder, doNothing))
		require.ErrorIs(t, billing.Tx(t.Context(), olderHolder, doNothing), fence.ErrStale)
	})
}

// Logical replication requires a primary key on PostgreSQL. The MariaDB server requires one in every test.
func TestTableCanBePublished(t *testing.T) {
	db := postgres.newDatabase(t)
	db.mustExec(t, "CREATE PUBLICATION changes FOR ALL TABLES")
	fences := db.mustCreateFences(t)
	require.NoError(t, fences.Tx(t.Context(), olderHolder, doNothing))
	require.NoError(t, fences.Tx(t.Context(), newerHolder, doNothing))
}

func TestCheckNeedsOnlyTheDocumentedPrivileges(t *testing.T) {
	db := postgres.newDatabase(t)
	db.mustCreateFences(t)
	role := fmt.Sprint("application", databaseCount.Add(1))
	db.mustExec(t, "CREATE ROLE "+role+" LOGIN", "GRANT SELECT, INSERT, UPDATE ON redlock_fences TO "+role)
	fences, err := fence.New(db.open(t, "user="+role).DB, db.dialect)
	require.NoError(t, err)
	require.NoError(t, fences.Tx(t.Context(), newerHolder, doNothing))
	require.ErrorIs(t, fences.Tx(t.Context(), olderHolder, doNothing), fence.ErrStale)
	require.ErrorContains(t, fences.Create(t.Context()), "create table redlock_fences", "permission denied")
}
