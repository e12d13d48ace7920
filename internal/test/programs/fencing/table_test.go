//go:build linux

package fencing_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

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

// mustCreateRole creates a PostgreSQL role that has only the documented privileges on a table.
func (db database) mustCreateRole(t *testing.T, table string) string {
	role := fmt.Sprint("application", databaseCount.Add(1))
	db.mustExec(t,
		"REVOKE CREATE ON SCHEMA public FROM PUBLIC", // This is the default since PostgreSQL 15.
		"CREATE ROLE "+role+" LOGIN",
		"GRANT SELECT, INSERT, UPDATE ON "+table+" TO "+role)
	return role
}

func TestExistingTableNeedsOnlyTheDocumentedPrivileges(t *testing.T) {
	db := postgres.newDatabase(t)
	db.mustExec(t, "CREATE SCHEMA billing", "GRANT USAGE ON SCHEMA billing TO PUBLIC")
	for _, table := range []string{"redlock_fences", "Billing.Fences"} {
		db.mustCreateFences(t, fence.WithTable(table))
		role := db.mustCreateRole(t, table)
		fences := db.open(t, "user="+role).mustCreateFences(t, fence.WithTable(table))
		require.NoError(t, fences.Tx(t.Context(), newerHolder, doNothing))
		require.ErrorIs(t, fences.Tx(t.Context(), olderHolder, doNothing), fence.ErrStale)

		db.mustExec(t, "DROP TABLE "+table)
		require.ErrorContains(t, fences.Create(t.Context()), "create table "+table, "permission denied")
	}
}

// The role that loses the race cannot read the table yet, because the other role has not granted that.
func TestCreateSucceedsIfAnotherRoleWinsTheRace(t *testing.T) {
	db := postgres.newDatabase(t)
	role := fmt.Sprint("application", databaseCount.Add(1))
	db.mustExec(t, "CREATE ROLE "+role+" LOGIN", "GRANT CREATE ON SCHEMA public TO "+role)
	fences, err := fence.New(db.open(t, "user="+role).DB, db.dialect)
	require.NoError(t, err)
	winner := db.mustBegin(t)
	_, err = winner.Exec(fences.Schema())
	require.NoError(t, err)

	created := make(chan error, 1)
	go func() { created <- fences.Create(boundedContext(t)) }()
	blockedSessions := "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND usename = '" + role + "'"
	for len(created) == 0 && db.mustQueryInt(t, blockedSessions) == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	require.NoError(t, winner.Commit())
	require.NoError(t, <-created)
}

// The MariaDB server checks no privileges, so a read-only session stands in for a user that may not create tables.
func TestCreateAcceptsAnExistingTableOnMariaDB(t *testing.T) {
	db := mariaDB.newDatabase(t)
	fences, err := fence.New(db.open(t, "tx_read_only=1").DB, db.dialect)
	require.NoError(t, err)
	require.ErrorContains(t, fences.Create(t.Context()), "READ ONLY")
	db.mustCreateFences(t)
	require.NoError(t, fences.Create(t.Context()))
}
