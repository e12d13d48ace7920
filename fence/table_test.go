package fence_test

// The root module has no SQL driver, so internal/test/programs/fencing tests the statements on real databases.

import (
	"database/sql"
	"testing"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

func TestNewRejectsInvalidSettings(t *testing.T) {
	for advice, opts := range map[string][]fence.Option{
		"use NAME or SCHEMA.NAME": {
			fence.WithTable(""), fence.WithTable("fences; DROP TABLE account"), fence.WithTable("fences\n"),
			fence.WithTable("1fences"), fence.WithTable("a.b.c"), fence.WithTable("fences."), fence.WithTable("zäune"),
			fence.WithTable(`"a"; DROP TABLE account; --".fences`), fence.WithTable(`"a\".fences`), fence.WithTable(`"".fences`),
		},
		"use 1 ms to 24 days": {
			fence.WithIdleTimeout(-time.Second), fence.WithIdleTimeout(10), fence.WithIdleTimeout(25 * 24 * time.Hour),
		},
		"an option is nil": {nil},
	} {
		for _, option := range opts {
			_, err := fence.New(nil, fence.PostgreSQL, option)
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, advice)
		}
	}
	_, err := fence.New(nil, "postgres")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "use fence.PostgreSQL")
}

func TestTxAndCreateRequireADatabase(t *testing.T) {
	fences, err := fence.New(nil, fence.SQLite)
	require.NoError(t, err)
	require.ErrorContains(t, fences.Create(t.Context()), "pass a *sql.DB")
	require.ErrorContains(t, fences.Tx(t.Context(), fence.Remote("a", 1), func(*sql.Tx) error { return nil }), "pass a *sql.DB")
}
