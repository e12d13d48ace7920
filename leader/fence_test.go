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

	"github.com/quorumlock/redlock/leader"
)

// These tests show what a fence makes of each answer of a database. examples/leader runs its statements on a real one.

var errDatabase = errors.New("could not serialize access")

// failure stands for errDatabase among the answers of a cannedDatabase.
const failure = -1

// cannedDatabase answers each statement with the next number: the rows that it has changed, or the result of a query.
type cannedDatabase struct{ answers []int64 }

func (d *cannedDatabase) next() (int64, error) {
	answer := d.answers[0]
	d.answers = d.answers[1:]
	if answer == failure {
		return 0, errDatabase
	}
	return answer, nil
}

// sqlConn is a cannedDatabase as a driver of database/sql.
type sqlConn struct{ *cannedDatabase }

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

// pgxTx is a cannedDatabase as a transaction of pgx. It also serves as the row of a query.
type pgxTx struct{ *cannedDatabase }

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

func fenceWithSQL(t *testing.T, database *cannedDatabase, table string, token uint64) error {
	db := sql.OpenDB(sqlConn{database})
	defer db.Close()
	tx, err := db.Begin()
	is(t, err, nil)
	defer tx.Rollback()
	return leader.FenceSQL(t.Context(), tx, table, token)
}

func fenceWithPgx(t *testing.T, database *cannedDatabase, table string, token uint64) error {
	return leader.FencePgx(t.Context(), pgxTx{database}, table, token)
}

func TestAFenceLetsATransactionGoOnOnlyIfNoRowHasALaterToken(t *testing.T) {
	for name, c := range map[string]struct {
		table   string
		token   uint64
		answers []int64
		// says is a part of the error, which also matches sentinel if that is set.
		says     string
		sentinel error
	}{
		"the token is the latest":       {"app.term", 1, []int64{1, 0}, "<nil>", nil},
		"all rows have a later token":   {"term", 7, []int64{0, 1}, "later leader", leader.ErrDeposed},
		"another row has a later token": {"term", 7, []int64{1, 1}, "later leader", leader.ErrDeposed},
		"the table has no row":          {"term", 7, []int64{0, 0}, "INSERT INTO term", nil},
		"the update fails":              {"term", 7, []int64{failure}, "fence term", errDatabase},
		"the count fails":               {"term", 7, []int64{0, failure}, "fence term", errDatabase},
		"the search fails":              {"term", 7, []int64{1, failure}, "fence term", errDatabase},
		"there is no token":             {"term", 0, nil, "the token is 0", nil},
		"the name is no identifier":     {"term; --", 7, nil, "invalid table name", nil},
	} {
		for _, fence := range []func(*testing.T, *cannedDatabase, string, uint64) error{fenceWithSQL, fenceWithPgx} {
			err := fence(t, &cannedDatabase{answers: c.answers}, c.table, c.token)
			what := fmt.Sprintf("%s: %v", name, err)
			same(t, what, strings.Contains(fmt.Sprint(err), c.says), true)
			same(t, what+" is ErrDeposed", errors.Is(err, leader.ErrDeposed), c.sentinel == leader.ErrDeposed)
			same(t, what+" is that of the database", errors.Is(err, errDatabase), c.sentinel == errDatabase)
		}
	}
}
