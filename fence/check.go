package fence

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
)

var errNilTransaction = configError("the transaction is nil: check the error from beginning it")

// errNoToken replaces sql.ErrNoRows in a failed check, which the application would mistake for the result of its read.
var errNoToken = errors.New("the table returned no token: check its triggers")

// SQLTx is the subset of *sql.Tx that [Table.Check] uses. It omits Commit and Rollback only so that GORM's
// tx.Statement.ConnPool can be passed without a type assertion. Check rejects a value that lacks those methods.
type SQLTx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Check checks the holder's fencing token in a transaction that the application has begun. Prefer [Table.Tx] if you
// can. Pass a *sql.Tx. With GORM, pass tx.Statement.ConnPool, and with bun, pass tx.Tx. For pgx, use [CheckPgx].
//
// Call Check before any read or write, because a read may fix a snapshot that lacks the previous holder's writes. A
// rollback undoes the check, so commit even a transaction that only reads or finds no row, and do not call Check inside
// [Table.Tx], a savepoint or a nested transaction. Rolling back to a later savepoint keeps the check. Check does not
// limit how long the transaction may be idle; see "Suspended transactions" in the package documentation.
//
// Check returns [ErrStale] for a stale holder, and [github.com/quorumlock/redlock/redlock.ErrConfig] if the [Holder]
// is not supported or tx is a pool or connection. After any error it rolls tx back, so that tx cannot be committed.
func (t *Table) Check(ctx context.Context, tx SQLTx, holder Holder) error {
	if tx == (*sql.Tx)(nil) {
		return errNilTransaction
	}
	transaction, isTransaction := tx.(driver.Tx)
	if !isTransaction {
		return configError(fmt.Sprintf("%T is not a transaction, so the check would protect nothing:"+
			" use Table.Tx, or begin a transaction and pass it", tx))
	}
	err := t.checkHolder(holder, t.sqlUpsert(ctx, tx))
	if err != nil {
		_ = transaction.Rollback() // A transaction that cannot be rolled back cannot be committed either.
	}
	return err
}

// PgxTx is the subset of pgx.Tx that [CheckPgx] uses. It is generic so that this package does not depend on pgx. A
// pool or connection has no Rollback method, so passing one does not compile.
type PgxTx[Row PgxRow] interface {
	QueryRow(ctx context.Context, sql string, args ...any) Row
	Rollback(ctx context.Context) error
}

// PgxRow is equivalent to pgx.Row.
type PgxRow interface {
	Scan(dest ...any) error
}

// CheckPgx is like [Table.Check], but accepts a pgx.Tx. The type parameter is inferred:
//
//	err := fence.CheckPgx(ctx, fences, tx, lock)
func CheckPgx[Row PgxRow](ctx context.Context, table *Table, tx PgxTx[Row], holder Holder) error {
	if tx == nil {
		return errNilTransaction
	}
	upsert := func(g grant) (highest int64, err error) {
		statement := fmt.Sprintf(statementsByDialect[PostgreSQL].upsert, table.name)
		err = tx.QueryRow(ctx, statement, g.nameHash(), int64(g.token)).Scan(&highest)
		return highest, err
	}
	err := table.checkHolder(holder, upsert)
	if err != nil {
		_ = tx.Rollback(ctx) // If the rollback fails, pgx closes the connection.
	}
	return err
}

// upsertFunc locks the row of a grant, raises its token to the grant's, and returns the token that the row then has.
type upsertFunc func(g grant) (highest int64, err error)

func (t *Table) checkHolder(holder Holder, upsert upsertFunc) error {
	grants, err := grantsOf(holder)
	if err != nil {
		return err
	}
	return t.checkGrants(grants, upsert)
}

// checkGrants implements the check for every driver.
func (t *Table) checkGrants(grants []grant, upsert upsertFunc) error {
	if err := checkHeld(grants); err != nil {
		return err
	}
	for _, g := range grants {
		highest, err := upsert(g)
		if errors.Is(err, sql.ErrNoRows) {
			err = errNoToken
		}
		if err != nil {
			return fmt.Errorf("fence: check %.100q in %s table %.200s: %w", g.name, t.dialect, t.name, err)
		}
		if highest > int64(g.token) {
			return fmt.Errorf("%w: %.100q: token %d is below %d (if new holders fail too,"+
				" see docs/fencing.md#valid-holders-that-receive-errstale)", ErrStale, g.name, g.token, highest)
		}
	}
	return nil
}

// sqlUpsert returns the upsertFunc for a database/sql transaction.
func (t *Table) sqlUpsert(ctx context.Context, tx SQLTx) upsertFunc {
	formats := statementsByDialect[t.dialect]
	upsert := fmt.Sprintf(formats.upsert, t.name)
	return func(g grant) (int64, error) {
		nameHash, token := g.nameHash(), int64(g.token)
		if t.dialect != MySQL {
			return queryToken(ctx, tx, upsert, nameHash, token)
		}
		if _, err := tx.ExecContext(ctx, upsert, nameHash, token, token); err != nil {
			return 0, err
		}
		return queryToken(ctx, tx, fmt.Sprintf(formats.selectToken, t.name), nameHash)
	}
}

// queryToken runs a query that returns one token. It avoids QueryRowContext, because with GORM's PrepareStmt option
// that method returns a Row that panics if the statement cannot be prepared.
func queryToken(ctx context.Context, tx SQLTx, query string, args ...any) (int64, error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	if !rows.Next() {
		return 0, cmp.Or(rows.Err(), sql.ErrNoRows)
	}
	var token int64
	if err := rows.Scan(&token); err != nil {
		return 0, err
	}
	return token, rows.Close()
}
