package leader_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
)

// These tests check how a SQL fence handles each database result. internal/test/programs/fencing uses real databases.

var errDatabase = errors.New("could not serialize access")

// failure is the result that makes a stubDatabase return errDatabase.
const failure = -1

// stubDatabase returns the next result for each statement, either as the number of affected rows or as a query result.
type stubDatabase struct{ results []int64 }

func (d *stubDatabase) next() (int64, error) {
	result := d.results[0]
	d.results = d.results[1:]
	if result == failure {
		return 0, errDatabase
	}
	return result, nil
}

// sqlConn adapts a stubDatabase to a database/sql driver.
type sqlConn struct{ *stubDatabase }

func (c sqlConn) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c sqlConn) Begin() (driver.Tx, error)                    { return c, nil }
func (sqlConn) Driver() driver.Driver                          { return nil }
func (sqlConn) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (sqlConn) Commit() error                                  { return nil }
func (sqlConn) Rollback() error                                { return nil }
func (sqlConn) Close() error                                   { return nil }

func (c sqlConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	count, err := c.next()
	return driver.RowsAffected(count), err
}

func (c sqlConn) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	count, err := c.next()
	return &sqlRows{remaining: []driver.Value{count}}, err
}

type sqlRows struct{ remaining []driver.Value }

func (*sqlRows) Columns() []string { return []string{"count"} }
func (*sqlRows) Close() error      { return nil }

func (r *sqlRows) Next(row []driver.Value) error {
	if copy(row, r.remaining) == 0 {
		return io.EOF
	}
	r.remaining = nil
	return nil
}

// pgxTx adapts a stubDatabase to a pgx transaction. It also serves as the row of a query.
type pgxTx struct{ *stubDatabase }

type pgxTag int64

func (t pgxTag) RowsAffected() int64 { return int64(t) }

func (tx pgxTx) QueryRow(context.Context, string, ...any) pgxTx { return tx }
func (pgxTx) Commit(context.Context) error                      { return nil }

func (tx pgxTx) Exec(context.Context, string, ...any) (pgxTag, error) {
	count, err := tx.next()
	return pgxTag(count), err
}

func (tx pgxTx) Scan(targets ...any) error {
	count, err := tx.next()
	*targets[0].(*int) = int(count)
	return err
}

func fenceWithSQL(t *testing.T, database *stubDatabase, table string, token uint64) error {
	db := sql.OpenDB(sqlConn{database})
	defer db.Close()
	tx, err := db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	return leader.FenceSQL(t.Context(), tx, table, token)
}

func fenceWithPgx(t *testing.T, database *stubDatabase, table string, token uint64) error {
	return leader.FencePgx(t.Context(), pgxTx{database}, table, token)
}

// FenceSQL and FencePgx succeed only if the table has at least one row and no row has a higher token.
func TestSQLFenceResults(t *testing.T) {
	for name, c := range map[string]struct {
		table string
		token uint64
		// results has the result of each statement. The first is the number of rows updated with the token. The second
		// is the number of rows with a higher token or, if no row was updated, the total number of rows.
		results  []int64
		wantText string
		// wantErr is the sentinel that the error must match, if any.
		wantErr error
	}{
		"the token is the highest":       {"app.term", 1, []int64{1, 0}, "<nil>", nil},
		"all rows have a higher token":   {"term", 7, []int64{0, 1}, "later leader", leader.ErrDeposed},
		"another row has a higher token": {"term", 7, []int64{1, 1}, "later leader", leader.ErrDeposed},
		"the table is empty":             {"term", 7, []int64{0, 0}, "INSERT INTO term", nil},
		"the update fails":               {"term", 7, []int64{failure}, "fence term", errDatabase},
		"the row count fails":            {"term", 7, []int64{0, failure}, "fence term", errDatabase},
		"the higher-token search fails":  {"term", 7, []int64{1, failure}, "fence term", errDatabase},
		"the token is zero":              {"term", 0, nil, "the token is 0", nil},
		"the table name is invalid":      {"term; --", 7, nil, "invalid table name", nil},
	} {
		for _, fence := range []func(*testing.T, *stubDatabase, string, uint64) error{fenceWithSQL, fenceWithPgx} {
			err := fence(t, &stubDatabase{results: c.results}, c.table, c.token)
			label := fmt.Sprintf("%s: %v", name, err)
			require.Equal(t, label+" contains "+c.wantText, strings.Contains(fmt.Sprint(err), c.wantText), true)
			require.Equal(t, label+" is ErrDeposed", errors.Is(err, leader.ErrDeposed), c.wantErr == leader.ErrDeposed)
			require.Equal(t, label+" is errDatabase", errors.Is(err, errDatabase), c.wantErr == errDatabase)
		}
	}
}
