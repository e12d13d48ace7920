//go:build linux

package fencing_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

const countTables = "SELECT count(*) FROM pg_tables WHERE tablename = 'redlock_fences'"

// requireAmbiguous checks that Create refuses the default name without creating a table. It returns the names that the
// error suggests for shared data and for a schema with its own data.
func (db database) requireAmbiguous(t *testing.T) (shared, own string) {
	t.Helper()
	tables := db.mustQueryInt(t, countTables)
	fences, err := fence.New(db.DB, db.dialect)
	require.NoError(t, err)
	err = fences.Create(t.Context())
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.Equal(t, "tables", db.mustQueryInt(t, countTables), tables)

	var names []string
	for _, match := range regexp.MustCompile(`fence\.WithTable\((.*?)\)`).FindAllStringSubmatch(err.Error(), -1) {
		name, err := strconv.Unquote(match[1])
		require.NoError(t, err)
		names = append(names, name)
	}
	require.Equal(t, "suggested names", len(names), 2)
	return names[0], names[1]
}

func TestCreateRefusesOnlyAnAmbiguousName(t *testing.T) {
	db := postgres.newDatabase(t)
	for _, c := range []struct {
		path      string
		withTable []string
		// suggested is the schema that the error suggests for shared data, or is empty if Create must succeed.
		suggested string
	}{
		{path: "app"},
		{path: "app", withTable: []string{"public"}},
		{path: "app,app"},
		{path: "missing,app"},
		{path: "app,pg_catalog,pg_temp"},
		{path: "public,app"},
		{path: "public"},
		{path: "public", withTable: []string{"app", "public"}},
		{path: "public", withTable: []string{"app"}, suggested: "app"},
		{path: "app,public", withTable: []string{"common"}, suggested: "common"},
		{path: "app,public", withTable: []string{"app", "common"}, suggested: "app"},
		{path: "common,public", withTable: []string{"app", "common"}, suggested: "app"},
		{path: "public,common", withTable: []string{"app", "common"}, suggested: "common"},
		{path: "app,public", withTable: []string{"app"}},
		{path: "app,public", suggested: "public"},
		{path: "app,common", suggested: "common"},
		{path: "app,common,public", suggested: "public"},
		{path: "app,public", withTable: []string{"public"}, suggested: "public"},
		{path: "app,public", withTable: []string{"app", "public"}, suggested: "public"},
		{path: "app,common,public", withTable: []string{"common"}, suggested: "common"},
		{path: "public,app", withTable: []string{"app"}, suggested: "app"},
	} {
		t.Run(fmt.Sprint(c.path, c.withTable), func(t *testing.T) {
			for _, schema := range []string{"app", "common", "public"} {
				db.mustExec(t, "DROP SCHEMA IF EXISTS "+schema+" CASCADE", "CREATE SCHEMA "+schema)
			}
			for _, schema := range c.withTable {
				db.mustCreateFences(t, fence.WithTable(schema+".redlock_fences"))
			}
			session := db.open(t, "search_path="+c.path)
			if c.suggested == "" {
				session.mustCreateFences(t, fence.WithTable("Redlock_Fences")) // PostgreSQL folds the name to lower case.
				session.mustCreateFences(t)
				return
			}
			shared, _ := session.requireAmbiguous(t)
			require.Equal(t, "the suggested name", shared, c.suggested+".redlock_fences")
		})
	}
}

// With the default search path, a role's own schema comes before public.
func TestSuggestedNameSharesTheTableBetweenRoles(t *testing.T) {
	db := postgres.newDatabase(t)
	api := db.mustCreateFences(t)
	role := db.mustCreateRole(t, "redlock_fences")
	db.mustExec(t, "CREATE SCHEMA AUTHORIZATION "+role)
	session := db.open(t, "user="+role)
	shared, _ := session.requireAmbiguous(t)
	worker := session.mustCreateFences(t, fence.WithTable(shared))
	require.NoError(t, api.Tx(t.Context(), newerHolder, doNothing))
	require.ErrorIs(t, worker.Tx(t.Context(), olderHolder, doNothing), fence.ErrStale)
}

// The catalog shows a table even if the role may not use its schema. PostgreSQL stores the name in lower case.
func TestCreateFindsATableInAPrivateSchema(t *testing.T) {
	db := postgres.newDatabase(t)
	db.mustExec(t, "CREATE SCHEMA worker")
	db.mustCreateFences(t, fence.WithTable("worker.redlock_fences"))
	session := db.open(t, "user="+db.mustCreateRole(t, "account"))
	fences, err := fence.New(session.DB, db.dialect, fence.WithTable("Redlock_Fences"))
	require.NoError(t, err)
	require.ErrorIs(t, fences.Create(t.Context()), redlock.ErrConfig)
}

// The suggestion must also work for a schema whose name needs quotes.
func TestSuggestedNameSeparatesATenant(t *testing.T) {
	db := postgres.newDatabase(t)
	require.NoError(t, db.mustCreateFences(t).Tx(t.Context(), newerHolder, doNothing))
	var name string
	require.NoError(t, db.QueryRow("SELECT current_database()").Scan(&name))
	db.mustExec(t, `CREATE SCHEMA "Tenant-1"`, "ALTER DATABASE "+name+` SET search_path = "Tenant-1", public`)
	for _, session := range []database{db.open(t), db.withLibPQ(t), db.behindPgBouncer(t)} {
		_, own := session.requireAmbiguous(t)
		tenant := session.mustCreateFences(t, fence.WithTable(own))
		require.NoError(t, tenant.Tx(t.Context(), olderHolder, doNothing))
	}
}
