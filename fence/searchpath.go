package fence

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// searchPathQuery lists the schemas of a PostgreSQL database in search order, and whether each is on the session's path
// and has the table $1. It omits pg_catalog and pg_temp, which some paths list only to control the search order.
const searchPathQuery = `SELECT quote_ident(nspname), nspname = ANY (current_schemas(false)), relname IS NOT NULL
	FROM pg_namespace LEFT JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = $1::text::name
	WHERE nspname !~ '^pg_' ORDER BY array_position(current_schemas(false), nspname), nspname`

// searchPath describes where PostgreSQL looks for a table name that has no schema.
type searchPath struct {
	// schemas contains the names in search order, quoted where necessary. A new table is created in the first.
	schemas []string

	// withTable contains the schemas that already have the table, including those that are not on the path.
	withTable []string
}

// checkSearchPath returns ErrConfig if the table's name may refer to different tables for roles that share their data.
// It does not choose a table, because tenants with unrelated tokens have the same kind of path and must not share one.
func (t *Table) checkSearchPath(ctx context.Context) error {
	if t.dialect != PostgreSQL || strings.Contains(t.name, ".") {
		return nil
	}
	path, err := t.readSearchPath(ctx)
	if err != nil {
		return fmt.Errorf("fence: create table %.200s: read the search path: %w", t.name, err)
	}
	if !path.isAmbiguous() {
		return nil
	}
	own, shared := path.schemas[0], path.sharedSchema()
	existing := cmp.Or(strings.Join(path.withTable, ", "), "none")
	return configError(fmt.Sprintf("the table name %s is ambiguous on the search path %s (schemas with the table: %.200s):"+
		" use fence.WithTable(%q) in every application that writes the same data,"+
		" or fence.WithTable(%q) if schema %s has its own data (see docs/fencing.md#search-paths)",
		t.name, strings.Join(path.schemas, ", "), existing, shared+"."+t.name, own+"."+t.name, own))
}

func (t *Table) readSearchPath(ctx context.Context) (searchPath, error) {
	rows, err := t.db.QueryContext(ctx, searchPathQuery, strings.ToLower(t.name))
	if err != nil {
		return searchPath{}, err
	}
	defer rows.Close()
	var path searchPath
	for rows.Next() {
		var schema string
		var isOnPath, hasTable bool
		if err := rows.Scan(&schema, &isOnPath, &hasTable); err != nil {
			return searchPath{}, err
		}
		if isOnPath {
			path.schemas = append(path.schemas, schema)
		}
		if hasTable {
			path.withTable = append(path.withTable, schema)
		}
	}
	return path, rows.Err()
}

// isAmbiguous reports whether a table in the first schema may duplicate one that other roles use or will create.
func (p searchPath) isAmbiguous() bool {
	switch {
	case slices.Equal(p.schemas, []string{"public"}):
		// An existing table is accepted, so that a new tenant cannot stop an application with the default path from
		// restarting. A role that has both public and another table on its path gets the error instead.
		return len(p.withTable) > 0 && !slices.Contains(p.withTable, "public")
	case len(p.schemas) < 2:
		return false
	case len(p.withTable) == 0:
		// Roles with the default search path also create the table in public.
		return p.schemas[0] != "public"
	default:
		return !slices.Equal(p.withTable, p.schemas[:1])
	}
}

// sharedSchema returns the schema of an ambiguous path in which other roles are most likely to look for the table.
func (p searchPath) sharedSchema() string {
	for _, schema := range slices.Backward(p.schemas[1:]) {
		if slices.Contains(p.withTable, schema) {
			return schema
		}
	}
	switch {
	case len(p.withTable) > 0:
		return slices.Min(p.withTable) // Roles that each have their own table must get the same suggestion.
	case slices.Contains(p.schemas, "public"):
		return "public"
	default:
		return p.schemas[1]
	}
}
