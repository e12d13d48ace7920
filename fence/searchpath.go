package fence

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// searchPathQuery lists the schemas of a PostgreSQL session's search path, and whether each has the table $1. It omits
// pg_catalog and pg_temp, which some paths list only to control the order in which they are searched.
const searchPathQuery = `SELECT quote_ident(name), to_regclass(quote_ident(name) || '.' || $1::text) IS NOT NULL
	FROM unnest(current_schemas(false)) WITH ORDINALITY AS path (name, position)
	WHERE name !~ '^pg_' ORDER BY position`

// searchPath describes where PostgreSQL looks for a table name that has no schema.
type searchPath struct {
	// schemas contains the names in search order, quoted where necessary. A new table is created in the first.
	schemas []string

	// withTable contains the schemas that already have the table, in the same order.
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
		return fmt.Errorf("fence: create table %s: read the search path: %w", t.name, err)
	}
	if !path.isAmbiguous() {
		return nil
	}
	own, shared := path.schemas[0], path.sharedSchema()
	existing := cmp.Or(strings.Join(path.withTable, ", "), "none")
	return configError(fmt.Sprintf("the table name %s is ambiguous on the search path %s (schemas with the table: %s):"+
		" use fence.WithTable(%q) in every application that writes the same data,"+
		" or fence.WithTable(%q) if schema %s has its own data (see docs/reference.md#search-paths)",
		t.name, strings.Join(path.schemas, ", "), existing, shared+"."+t.name, own+"."+t.name, own))
}

func (t *Table) readSearchPath(ctx context.Context) (searchPath, error) {
	rows, err := t.db.QueryContext(ctx, searchPathQuery, t.name)
	if err != nil {
		return searchPath{}, err
	}
	defer rows.Close()
	var path searchPath
	for rows.Next() {
		var schema string
		var hasTable bool
		if err := rows.Scan(&schema, &hasTable); err != nil {
			return searchPath{}, err
		}
		path.schemas = append(path.schemas, schema)
		if hasTable {
			path.withTable = append(path.withTable, schema)
		}
	}
	return path, rows.Err()
}

// isAmbiguous reports whether a table in the first schema would hide one that other roles use, or may create later.
func (p searchPath) isAmbiguous() bool {
	switch {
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
	switch {
	case len(p.withTable) > 0:
		return p.withTable[len(p.withTable)-1]
	case slices.Contains(p.schemas, "public"):
		return "public"
	default:
		return p.schemas[1]
	}
}
