package fence

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/redlock"
)

const (
	defaultTableName = "redlock_fences"

	// defaultIdleTimeout equals the default TTL, so a suspended holder's transaction ends about when its lock expires.
	defaultIdleTimeout = 10 * time.Second

	// maxIdleTimeout is the highest value that PostgreSQL accepts.
	maxIdleTimeout = math.MaxInt32 * time.Millisecond
)

// tableNamePattern matches the table names that are safe to put into the text of a statement. A quoted schema must not
// contain a backslash, with which MySQL could escape the closing quote.
var tableNamePattern = regexp.MustCompile(`^(([A-Za-z_]\w*|"[^"\\\x00]+")\.)?[A-Za-z_]\w*$`)

// Table is a database table that stores the highest fencing token of each lock name. One Table serves all names, and a
// name's row is created on first use. It is safe for concurrent use, and does not need to be closed.
type Table struct {
	db          *sql.DB
	dialect     Dialect
	name        string
	isolation   sql.IsolationLevel
	idleTimeout time.Duration
}

// Option configures a [Table].
type Option func(*Table)

// WithTable sets the name of the table, optionally with a schema as in "billing.fences". The default is
// "redlock_fences". The name is not quoted, so it must not be a reserved word. On PostgreSQL, you can quote the schema
// yourself, as in `"Tenant-1".fences`. New accepts up to 64 KiB, but most databases allow only about 64 bytes.
//
// Include the schema if connections that write the same data have different default databases on MySQL, or search paths
// without a common schema on PostgreSQL.
//
// A row is identified by the lock name alone, without the Locker's key prefix or namespace. Applications that share a
// database but have different prefixes, namespaces or nodes must use separate tables, because their tokens are
// unrelated.
func WithTable(name string) Option {
	name = strings.Clone(name)
	return func(t *Table) { t.name = name }
}

// WithIsolation sets the isolation level of the transactions that [Table.Tx] begins. The default is the database's.
func WithIsolation(level sql.IsolationLevel) Option {
	return func(t *Table) { t.isolation = level }
}

// WithIdleTimeout sets how long a transaction of [Table.Tx] may be idle between two statements on PostgreSQL. The
// server then closes the connection and rolls the transaction back, so that a suspended holder cannot block its
// successor indefinitely. The default is 10 s.
//
// The timeout replaces the server's idle_in_transaction_session_timeout for that transaction only. A timeout of 0
// leaves the server's setting in effect. Other databases have no such setting for a single transaction, so the option
// has no effect on them. It does not apply to [Table.Check] or [CheckPgx].
func WithIdleTimeout(timeout time.Duration) Option {
	return func(t *Table) { t.idleTimeout = timeout }
}

// New returns a Table in db, which must be the database that stores the protected data. It sends no statement, and
// returns an error matching [redlock.ErrConfig] if an argument is invalid.
//
// Only [Table.Create] and [Table.Tx] use db, so it may be nil if you call neither. To get a *sql.DB, use DB with GORM,
// or stdlib.OpenDBFromPool with pgx.
func New(db *sql.DB, dialect Dialect, opts ...Option) (*Table, error) {
	t := &Table{db: db, dialect: dialect, name: defaultTableName, idleTimeout: defaultIdleTimeout}
	for _, apply := range opts {
		if apply == nil {
			return nil, configError("an option is nil")
		}
		apply(t)
	}
	if _, isKnown := statementsByDialect[dialect]; !isKnown {
		return nil, configError(fmt.Sprintf(
			"unknown dialect %.100q: use fence.PostgreSQL, fence.MySQL (also for MariaDB) or fence.SQLite", dialect))
	}
	if err := limits.CheckLength("the table name", t.name, limits.NameBytes); err != nil {
		return nil, configError(err.Error())
	}
	if !tableNamePattern.MatchString(t.name) {
		return nil, configError(fmt.Sprintf("invalid table name %s: use NAME or SCHEMA.NAME,"+
			" with ASCII letters, digits and underscores, and no leading digit", excerpt.Quote(t.name)))
	}
	if t.idleTimeout != 0 && (t.idleTimeout < time.Millisecond || t.idleTimeout > maxIdleTimeout) {
		return nil, configError(fmt.Sprintf(
			"invalid idle timeout %v: use 1 ms to 24 days, or 0 to keep the server's setting", t.idleTimeout))
	}
	return t, nil
}

// Schema returns the statement that creates the table, for use in a migration.
func (t *Table) Schema() string {
	return fmt.Sprintf(statementsByDialect[t.dialect].createTable, t.name)
}

// Create creates the table if it does not exist. Any number of processes can call it concurrently, and on every
// startup. If the table exists, Create needs only the SELECT privilege on it.
//
// On PostgreSQL, Create returns [redlock.ErrConfig] if the name has no schema and is ambiguous, because roles with
// different search paths could then use different tables. The error names the [WithTable] call to add. A name is
// ambiguous if another schema of the database has the table, or if the table does not exist and the first schema of the
// search path is not public. A path with only one schema is accepted, unless Create would add a second table to public.
func (t *Table) Create(ctx context.Context) error {
	if t.db == nil {
		return errNoDatabase
	}
	if err := t.checkSearchPath(ctx); err != nil {
		return err
	}
	_, err := t.db.ExecContext(ctx, t.Schema())
	if err != nil {
		// Despite IF NOT EXISTS, PostgreSQL fails the statement if another session creates the table concurrently. It
		// does so only after that session has committed, so a second attempt finds the table.
		_, err = t.db.ExecContext(ctx, t.Schema())
	}
	// The statement requires permission to create tables even if the table exists.
	if err != nil && !t.exists(ctx) {
		return fmt.Errorf("fence: create table %.200s: %w", t.name, err)
	}
	return nil
}

// exists reports whether the table can be read.
func (t *Table) exists(ctx context.Context) bool {
	_, err := t.db.ExecContext(ctx, "SELECT token FROM "+t.name+" WHERE 1 = 0")
	return err == nil
}

var errNoDatabase = configError("Tx and Create require a database: pass a *sql.DB to New")

// configError returns an error that matches redlock.ErrConfig.
func configError(reason string) error {
	return fmt.Errorf("%w: fence: %s", redlock.ErrConfig, reason)
}
