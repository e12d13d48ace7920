package fence

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// ErrStale indicates that the holder no longer holds its lock: either the table has a higher token for the lock name,
// or the lock is known to be lost or released. The transaction has been rolled back. To try again, acquire the lock
// again and repeat the work, including its reads.
//
// If new holders keep receiving ErrStale, the table has a higher token than the nodes issue. The manual describes the
// [remedy].
//
// [remedy]: https://github.com/quorumlock/redlock/blob/main/docs/fencing.md#valid-holders-that-receive-errstale
var ErrStale = errors.New("fence: stale lock holder")

// Holder is the lock that a transaction runs under. It must be one of the following:
//
//   - An exclusive [*redlock.Lock].
//   - A [*leader.Term].
//   - A [*multilock.Lock] of exclusive locks with distinct names. Each name is checked with its own token, in
//     ascending order of the names, so that overlapping multi-locks do not deadlock on the table's rows.
//   - The result of [Remote].
//
// Any other value is rejected with an error matching [redlock.ErrConfig]. This includes shared locks and semaphore
// permits, whose concurrent holders would reject each other, and locks without a fencing token.
type Holder interface {
	Token() uint64
}

// Remote returns a Holder for a lock that is held elsewhere, for example by the sender of a request, by redlock exec,
// or after [redlock.Lock.Detach]. name and token are the Name and Token of one exclusive [redlock.Lock]. Never send the
// token of a shared lock or a permit. Like any lock name, name is limited to 64 KiB.
//
// For a multi-lock, begin your own transaction and pass each of its Locks to [Table.Check], before any read and in
// ascending order of their names. Limit its idle time; see "Suspended transactions" in the package documentation.
//
// The table accepts a remote token until a later holder has committed, even if the lock has been released. A request
// that is delivered twice is therefore applied twice, unless it has an idempotency key.
//
// Accept tokens only from sources that you trust. Remote cannot verify that a token is genuine or belongs to an
// exclusive lock, and a token that is too high makes the table reject the lock's real holders.
func Remote(name string, token uint64) Holder {
	return grant{name: strings.Clone(name), token: token}
}

// grant is one lock name, with the token of its holder.
type grant struct {
	name  string
	token uint64

	// lock is nil if the lock is held elsewhere.
	lock *redlock.Lock
}

// Token implements Holder.
func (g grant) Token() uint64 { return g.token }

// nameHash returns the primary key of the grant's row.
func (g grant) nameHash() string {
	sum := sha256.Sum256([]byte(g.name))
	return hex.EncodeToString(sum[:])
}

// grantsOf returns the valid grants of a holder, in the order in which their rows must be locked.
func grantsOf(holder Holder) ([]grant, error) {
	var grants []grant
	switch holder := holder.(type) {
	case grant:
		grants = append(grants, holder)
	case *redlock.Lock:
		grants = append(grants, localGrant(holder))
	case *leader.Term:
		grants = append(grants, localGrant(opaque.Value(holder)))
	case *multilock.Lock:
		for _, member := range holder.Locks() {
			grants = append(grants, localGrant(member))
		}
	default:
		return nil, configError(fmt.Sprintf("unsupported holder type %T:"+
			" pass a *redlock.Lock, a *multilock.Lock, a *leader.Term or the result of fence.Remote", holder))
	}
	if len(grants) == 0 {
		return nil, errNoName
	}
	slices.SortFunc(grants, func(a, b grant) int { return strings.Compare(a.name, b.name) })
	for i, g := range grants {
		if err := g.validate(); err != nil {
			return nil, err
		}
		if i > 0 && g.name == grants[i-1].name {
			return nil, configError(fmt.Sprintf("the multi-lock holds %.100q on two Lockers, whose tokens are unrelated:"+
				" use distinct names, or check each of its Locks in a separate table", g.name))
		}
	}
	return grants, nil
}

func localGrant(lock *redlock.Lock) grant {
	return grant{name: lock.Name(), token: lock.Token(), lock: lock}
}

var errNoName = configError("the lock is nil or its name is empty: check the error from acquiring the lock")

// validate returns an error if the grant's token cannot order the holders of its name. It runs after the token has been
// read, so that a concurrent Downgrade cannot make a shared lock's token pass for an exclusive one.
func (g grant) validate() error {
	if err := limits.CheckLength("lock name", g.name, limits.NameBytes); err != nil {
		return configError(err.Error())
	}
	switch {
	case g.name == "":
		return errNoName
	case g.token == 0:
		return configError("the token is 0, so it cannot identify a stale holder:" +
			" use a Locker without WithoutFencing or WithBestEffort")
	case g.token > math.MaxInt64:
		return configError(fmt.Sprintf("%d is too large to be a fencing token: pass the result of Lock.Token", g.token))
	case g.lock == nil:
		return nil
	case opaque.Value(g.lock).Lock().IsPermit():
		return configError("a semaphore has several valid holders, whose tokens would reject each other:" +
			" also acquire an exclusive lock for the data, and pass that lock")
	case opaque.Value(g.lock).Lock().IsShared():
		return configError("a shared lock has several valid holders, whose tokens would reject each other:" +
			" acquire an exclusive lock to write, and use an ordinary transaction to read")
	}
	return nil
}

// checkHeld returns ErrStale if this process knows that one of the locks is no longer held. The table detects this only
// after the next holder has committed.
func checkHeld(grants []grant) error {
	for _, g := range grants {
		if g.lock == nil {
			continue
		}
		if err := g.lock.Err(); err != nil {
			return fmt.Errorf("%w: %.100q: %w", ErrStale, g.name, err)
		}
	}
	return nil
}
