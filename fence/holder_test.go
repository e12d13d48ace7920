package fence_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// row identifies what a check has written to the table.
type row struct {
	nameHash string
	token    int64
}

func rowOf(lock *redlock.Lock) row {
	return row{fmt.Sprintf("%x", sha256.Sum256([]byte(lock.Name()))), int64(lock.Token())}
}

// Scan replies that the row's own token is the highest.
func (r row) Scan(dest ...any) error {
	*dest[0].(*int64) = r.token
	return nil
}

// recordingTx is a pgx transaction on an empty table.
type recordingTx struct {
	rows         []row
	isRolledBack bool
}

func (tx *recordingTx) QueryRow(_ context.Context, _ string, args ...any) row {
	written := row{args[0].(string), args[1].(int64)}
	tx.rows = append(tx.rows, written)
	return written
}

func (tx *recordingTx) Rollback(context.Context) error {
	tx.isRolledBack = true
	return nil
}

func check(t *testing.T, holder fence.Holder) (*recordingTx, error) {
	fences, err := fence.New(nil, fence.PostgreSQL)
	require.NoError(t, err)
	tx := &recordingTx{}
	return tx, fence.CheckPgx(t.Context(), fences, tx, holder)
}

func newLocker(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	return redlocktest.New(t, 1, redlocktest.Piped()).Locker(t, opts...)
}

// must returns the result of an acquisition that cannot fail.
func must[T any](lock T, err error) T {
	if err != nil {
		panic(err)
	}
	return lock
}

// wrappedMultiLock has the methods of a multi-lock, whose Name is not the name of any lock.
type wrappedMultiLock struct{ *multilock.Lock }

// An unsuitable holder is rejected with an explanation, before any statement is sent.
func TestUnsuitableHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, locker, other := t.Context(), newLocker(t), newLocker(t)
		downgraded := must(locker.Lock(ctx, "downgraded"))
		require.NoError(t, downgraded.Downgrade(ctx))
		for advice, holders := range map[string][]fence.Holder{
			"a shared lock has several valid holders": {must(locker.RLock(ctx, "shared")), downgraded},
			"a semaphore has several valid holders": {
				must(locker.Semaphore("one", 4).Acquire(ctx)),
				must(multilock.Permits(locker.Semaphore("two", 4), 2).Lock(ctx)),
			},
			"without WithoutFencing or WithBestEffort": {
				must(newLocker(t, redlock.WithoutFencing()).Lock(ctx, "a")),
				must(newLocker(t, redlock.WithBestEffort()).Lock(ctx, "a")),
				fence.Remote("a", 0),
			},
			"too large":               {fence.Remote("a", math.MaxInt64+1)},
			"on two Lockers":          {must(multilock.Join(multilock.On(locker, "same"), multilock.On(other, "same")).Lock(ctx))},
			"unsupported holder type": {nil, wrappedMultiLock{must(multilock.New(locker, "a", "b").Lock(ctx))}},
			"the lock is nil or its name is empty": {
				(*redlock.Lock)(nil), &redlock.Lock{}, (*multilock.Lock)(nil), &multilock.Lock{}, (*leader.Term)(nil), &leader.Term{},
				fence.Remote("", 1),
			},
		} {
			for _, holder := range holders {
				tx, err := check(t, holder)
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, advice)
				require.Equal(t, "statements", len(tx.rows), 0)
				require.Equal(t, "the transaction is rolled back", tx.isRolledBack, true)
			}
		}
	})
}

// The members of a multi-lock are checked in the order of their names, each with the token of its own Locker.
func TestMultiLockOrderAndTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newLocker(t)
		time.Sleep(time.Second) // The second Locker's tokens start higher.
		second := newLocker(t)
		lock := must(multilock.Join(multilock.On(first, "c"), multilock.On(second, "a"), multilock.On(first, "b")).Lock(t.Context()))
		c, a, b := rowOf(lock.Locks()[0]), rowOf(lock.Locks()[1]), rowOf(lock.Locks()[2])
		require.Equal(t, "the Lockers have the same token", a.token == b.token, false)

		tx, err := check(t, lock)
		require.NoError(t, err)
		require.Equal(t, "the rows", fmt.Sprint(tx.rows), fmt.Sprint([]row{a, b, c}))
	})
}

func TestRowIgnoresPrefixAndNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock := must(newLocker(t, redlock.WithKeyPrefix("locks:"), redlock.WithNamespace("shop:")).Lock(t.Context(), "a"))
		local, err := check(t, lock)
		require.NoError(t, err)
		remote, err := check(t, fence.Remote("a", lock.Token()))
		require.NoError(t, err)
		require.Equal(t, "the row", local.rows[0], remote.rows[0])
	})
}

func TestLeaseIsStaleOnceItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock := must(newLocker(t).Lock(t.Context(), "a", redlock.Lease(time.Hour)))
		time.Sleep(time.Until(lock.Until()) - time.Nanosecond)
		_, err := check(t, lock)
		require.NoError(t, err)

		time.Sleep(time.Nanosecond)
		_, err = check(t, lock)
		require.ErrorIs(t, err, fence.ErrStale)
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}
