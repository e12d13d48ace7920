//go:build linux

package fencing_test

// These tests execute the upgrade guide's SQL, which copies a token from a table of leader.FenceSQL in b57d51e3.

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// electionName is the name of the election in the upgrade guide.
const electionName = "leader/indexer"

// createTermTable permits NULL and several rows, because FenceSQL accepted both and used the highest token.
const createTermTable = "CREATE TABLE indexer_term (token BIGINT, writes BIGINT, id INT PRIMARY KEY)"

// documentedCopy returns a function that executes the guide's statements for the database on one connection.
func documentedCopy(t *testing.T, db database) func() error {
	const guide = "docs/upgrading.md"
	block := mustQuote(t, guide, fmt.Sprintf("(?s)-- %s[^\n]*\n(.*?);\\s+(?:--|```)", db.dialect))[0]
	hashedName := mustQuote(t, guide, `printf %s '([^']*)' \| sha256sum`)[0]
	block = strings.Replace(block, "HASH", fmt.Sprintf("%x", sha256.Sum256([]byte(hashedName))), 1)
	session := db.open(t)
	session.SetMaxOpenConns(1)
	return func() error {
		for statement := range strings.SplitSeq(block, ";") {
			if _, err := session.Exec(statement); err != nil {
				return fmt.Errorf("%s: %w", statement, err)
			}
		}
		return nil
	}
}

// The copied token rejects the previous leader before the current one has used the fence table. The Locker's key prefix
// and namespace are not part of the row's name.
func TestCopiedTokenRejectsAStaleLeader(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db database) {
		ctx, fences := t.Context(), db.mustCreateFences(t)
		locker := redlocktest.NewLocker(t,
			redlock.WithTTL(time.Minute), redlock.WithKeyPrefix("lock:"), redlock.WithNamespace("billing"))
		election := leader.New(locker, electionName, "host")

		// The stale leader has not noticed that its term is over, so only the database can reject it.
		stale, err := election.Campaign(ctx)
		require.NoError(t, err)
		staleHolder := fence.Remote(electionName, stale.Token())
		require.NoError(t, stale.Resign(ctx))
		current, err := election.Campaign(ctx)
		require.NoError(t, err)
		db.mustExec(t, createTermTable, fmt.Sprintf("INSERT INTO indexer_term VALUES (%d, 1, 1)", current.Token()))

		copyToken := documentedCopy(t, db)
		require.NoError(t, copyToken())
		require.ErrorIs(t, fences.Tx(ctx, staleHolder, deposit), fence.ErrStale)
		require.NoError(t, fences.Tx(ctx, current, deposit))
		db.requireBalance(t, 100)
		require.Equal(t, "rows after the term has used the table", db.mustQueryInt(t, "SELECT count(*) FROM redlock_fences"), 1)
	})
}

// The fence table ends up with the highest token of both tables, even if the copy is repeated.
func TestCopyKeepsTheHighestToken(t *testing.T) {
	older, newer := fmt.Sprint(olderToken), fmt.Sprint(newerToken)
	forEachDatabase(t, func(t *testing.T, db database) {
		fences, copyToken := db.mustCreateFences(t), documentedCopy(t, db)
		db.mustExec(t, createTermTable)
		for name, c := range map[string]struct {
			// fenceToken is 0 if the fence table has no row.
			fenceToken uint64
			termTokens []string
		}{
			"the fence table has no token":       {0, []string{newer}},
			"the fence table has a lower token":  {olderToken, []string{newer}},
			"the fence table has a higher token": {newerToken, []string{older}},
			"the old table has several rows":     {0, []string{older, newer, "NULL", "0"}},
			"the old table has only NULL":        {newerToken, []string{"NULL"}},
			"the old table is empty":             {newerToken, nil},
		} {
			t.Run(name, func(t *testing.T) {
				run := func(token uint64) error { return fences.Tx(t.Context(), fence.Remote(electionName, token), doNothing) }
				db.mustExec(t, "DELETE FROM redlock_fences", "DELETE FROM indexer_term")
				if c.fenceToken != 0 {
					require.NoError(t, run(c.fenceToken))
				}
				for id, token := range c.termTokens {
					db.mustExec(t, fmt.Sprintf("INSERT INTO indexer_term VALUES (%s, 1, %d)", token, id))
				}
				require.NoError(t, copyToken())
				require.NoError(t, copyToken())
				require.ErrorIs(t, run(olderToken), fence.ErrStale)
				require.NoError(t, run(newerToken))
			})
		}
	})
}

// A leader that runs both checks locks the fence table first. On MariaDB, a single INSERT ... SELECT would lock the old
// table first, and the two would deadlock.
func TestCopyDoesNotDeadlockWithALeader(t *testing.T) {
	forEachServer(t, func(t *testing.T, db database) {
		fences, copyToken := db.mustCreateFences(t), documentedCopy(t, db)
		db.mustExec(t, createTermTable, "INSERT INTO indexer_term VALUES (1, 1, 1)")
		tx := db.mustBegin(t)
		require.NoError(t, fences.Check(t.Context(), tx, fence.Remote(electionName, newerToken)))
		copied := make(chan error, 1)
		go func() { copied <- copyToken() }()
		db.waitForBlockedStatement(t)

		_, err := tx.Exec(fmt.Sprint("UPDATE indexer_term SET token = ", newerToken))
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.NoError(t, <-copied)
		require.ErrorIs(t, fences.Tx(t.Context(), fence.Remote(electionName, olderToken), doNothing), fence.ErrStale)
	})
}
