package docs_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// maxErrorBytes is a generous length for an error with ten examples.
const maxErrorBytes = 4000

// libraryLimit describes a row in the manual's table of limits.
type libraryLimit struct {
	input, limit string
	maximum      int
	// use passes an input of size n to the library.
	use func(n int) error
}

// assertEnforced checks that the limit is documented, and that only an input above it causes an error with refusal in
// its text. It returns the error for an input at the limit.
func (l libraryLimit) assertEnforced(t *testing.T, refusal string) error {
	t.Helper()
	assertLimitDocumented(t, "docs/reference.md", l.input, l.limit)
	beyond := l.use(l.maximum + 1)
	if !errors.Is(beyond, redlock.ErrConfig) || !strings.Contains(beyond.Error(), refusal) {
		t.Errorf("%s beyond its limit: %.200v", l.input, beyond)
	}
	atLimit := l.use(l.maximum)
	if refusal != "" && strings.Contains(fmt.Sprint(atLimit), refusal) {
		t.Errorf("%s at its limit: %.200v", l.input, atLimit)
	}
	if size := max(len(fmt.Sprint(beyond)), len(fmt.Sprint(atLimit))); size > maxErrorBytes {
		t.Errorf("%s: got an error of %d bytes", l.input, size)
	}
	return atLimit
}

func errorOf[T any](_ T, err error) error { return err }

func textOf(size int) string { return strings.Repeat("x", size) }

func numberedNames(count int) (names []string) {
	for i := range count {
		names = append(names, strconv.Itoa(i))
	}
	return names
}

// The library accepts each input at its documented limit, and returns ErrConfig just above it.
func TestLimitsOfTheLibrary(t *testing.T) {
	ctx := t.Context()
	urls := redlocktest.New(t, 1).URLs()
	locker, err := redlock.Open(urls, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second))
	require.NoError(t, err)
	defer locker.Close()
	require.NoError(t, locker.Bootstrap(ctx))
	lockWith := func(option redlock.Option) error {
		other, err := redlock.Open(urls, option, redlock.WithoutRestartGuard())
		if err != nil {
			return err
		}
		defer other.Close()
		lock, err := other.TryLock(ctx, "other")
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	}
	const year = 365 * 24 * time.Hour
	const prefixes = "`WithKeyPrefix`, `WithNamespace`, each of `WithNodeNames`, a SQL table name"
	for _, l := range []libraryLimit{
		{"Lock name", "1 byte to 64 KiB", 64 << 10, func(n int) error { return errorOf(locker.TryLock(ctx, textOf(n))) }},
		{prefixes, "64 KiB", 64 << 10, func(n int) error { return lockWith(redlock.WithKeyPrefix(textOf(n))) }},
		{prefixes, "64 KiB", 64 << 10, func(n int) error { return lockWith(redlock.WithNamespace(textOf(n))) }},
		{prefixes, "64 KiB", 64 << 10, func(n int) error { return lockWith(redlock.WithNodeNames(textOf(n))) }},
		{prefixes, "64 KiB", 64 << 10, func(n int) error {
			return errorOf(fence.New(nil, fence.SQLite, fence.WithTable(textOf(n))))
		}},
		{"Prefix for `List`, and a permit's name for `Inspect` or `ForceUnlock`", "128 KiB plus 15 bytes", 128<<10 + 15, func(n int) error {
			return errorOf(locker.List(ctx, strings.Repeat("y", n)))
		}},
		{"`Meta`, `WithMeta`, a leader's identity", "1,024 bytes", 1024, func(n int) error {
			return errorOf(leader.New(locker, "meta", textOf(n)).Campaign(ctx))
		}},
		{"Permits per semaphore", "1 to 10,000", 10_000, func(n int) error {
			return errorOf(locker.Semaphore("permits", n).TryAcquire(ctx))
		}},
		{"Permits per multi-lock", "1 to 100", 100, func(n int) error {
			return errorOf(multilock.Permits(locker.Semaphore("several", 200), n).TryLock(ctx))
		}},
		{"Names in a multi-lock, per Locker", "1 to 100", 100, func(n int) error {
			return errorOf(multilock.New(locker, numberedNames(n)...).TryLock(ctx))
		}},
		{"`MinHold`", "0 to 100 years", 100, func(n int) error {
			return errorOf(locker.TryLock(ctx, "minhold", redlock.MinHold(time.Duration(n)*year)))
		}},
	} {
		if err := l.assertEnforced(t, ""); err != nil {
			t.Errorf("%s at its limit: %.200v", l.input, err)
		}
	}
}

// These inputs are too expensive to use at their limits, so each call also has a mistake that prevents any connection.
func TestLimitsOfNodeLists(t *testing.T) {
	invalid := redlock.WithTTL(-1)
	open := func(urls ...string) error { return errorOf(redlock.Open(urls, invalid)) }
	repeat := func(url string, n int) []string { return slices.Repeat([]string{url}, n) }
	const nodes = "Addresses, clients or nodes per Locker, including cluster voters"
	const size = "Length of an address, and of all addresses in a list"
	const hosts = "Hosts in a list of addresses or a `ClusterClient`, including Sentinels and seeds"
	for _, l := range []libraryLimit{
		{nodes, "1 to 1,000", 1000, func(n int) error { return open(repeat("invalid", n)...) }},
		{nodes, "1 to 1,000", 1000, func(n int) error { return errorOf(groups.Open(repeat("invalid", n))) }},
		{nodes, "1 to 1,000", 1000, func(n int) error { return errorOf(redlock.New(make([]redis.UniversalClient, n))) }},
		{nodes, "1 to 1,000", 1000, func(n int) error { return errorOf(redlock.NewClients(make([]node.Client, n))) }},
		{nodes, "1 to 1,000", 1000, func(n int) error {
			return open(append(repeat("redis+cluster://h?voters=100", 9), repeat("redis://h", n-900)...)...)
		}},
		{nodes, "1 to 1,000", 1000, func(n int) error {
			return errorOf(redlock.New(nil, redlock.WithNodeNames(make([]string, n)...)))
		}},
		{size, "1 MiB", 1 << 20, func(n int) error { return open("", textOf(n/2), textOf(n-n/2)) }},
		{hosts, "5,000", 5000, func(n int) error { return open("redis+sentinel://h/m?" + strings.Repeat("addr=h&", n-1)) }},
		{hosts, "5,000", 5000, func(n int) error { return open("redis://h", "redis+cluster://h"+strings.Repeat(",h", n-2)) }},
		{hosts, "5,000", 5000, func(n int) error {
			client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: make([]string, n)})
			defer client.Close()
			return errorOf(redlock.NewCluster(client, redlock.ClusterOptions{}, invalid))
		}},
		{"Options per address", "100", 100, func(n int) error { return open("redis://h?" + strings.Repeat("db=0&", n)) }},
		{"Options per address", "100", 100, func(n int) error { return open("h:1" + strings.Repeat(",db=0", n)) }},
	} {
		_ = l.assertEnforced(t, fmt.Sprintf("(maximum %d)", l.maximum))
	}
}

// As above, each call has a second mistake, so that it sends no request.
func TestLimitsOfLargeCalls(t *testing.T) {
	ctx := t.Context()
	urls := redlocktest.New(t, 1).URLs()
	locker, err := redlock.Open(urls)
	require.NoError(t, err)
	defer locker.Close()

	names := libraryLimit{"Names in a multi-lock, in total", "10,000", 10_000, func(n int) error {
		return errorOf(multilock.New(nil, numberedNames(n)...).TryLock(ctx))
	}}
	_ = names.assertEnforced(t, "too many lock names")

	long := textOf(64<<20 + 1)
	value := libraryLimit{"Value passed to `Resume`, `Locker.Extend` or `Release`", "1 byte to 64 MiB", 64 << 20, func(n int) error {
		return locker.Release(ctx, "", long[:n])
	}}
	_ = value.assertEnforced(t, "lock value is too long")
	require.ErrorContains(t, errorOf(locker.Resume(ctx, "a", long)), "lock value is too long")

	var members []multilock.Member
	for range 1001 {
		other, err := redlock.NewClients(fakenode.Clients(unusedNode{}))
		require.NoError(t, err)
		defer other.Close()
		members = append(members, multilock.On(other, ""))
	}
	lockers := libraryLimit{"Lockers in a multi-lock", "1,000", 1000, func(n int) error {
		return errorOf(multilock.Join(members[:n]...).TryLock(ctx))
	}}
	_ = lockers.assertEnforced(t, "too many Lockers")
}

// unusedNode is the node of a Locker that sends no requests.
type unusedNode struct{ fakenode.Sender }

func (unusedNode) Addr() string { return "unused" }

func TestErrorsDoNotGrowWithTheInput(t *testing.T) {
	long := textOf(60_000)
	open := func(option redlock.Option, urls ...string) error {
		return errorOf(redlock.Open(urls, option, redlock.WithTTL(-1))) // The invalid TTL prevents any connection.
	}
	for input, err := range map[string]error{
		"host":                   open(nil, "redis://"+long+"/x"),
		"different namespaces":   open(nil, "redis://a?namespace="+long, "redis://b"),
		"conflicting namespaces": open(redlock.WithNamespace("a"), "redis://a?namespace="+long),
		"namespace on a cluster": open(nil, "redis+cluster://a?namespace={"+long),
		"duplicate node names":   errorOf(redlock.New(nil, redlock.WithNodeNames(long, long))),
		"table name":             errorOf(fence.New(nil, fence.SQLite, fence.WithTable("-"+long))),
		"node name":              &redlock.NodeError{Node: long, Err: node.ErrTimeout},
		"unreleased lock":        &redlock.UnreleasedError{Names: []string{long}},
	} {
		if err == nil || len(err.Error()) > 1000 {
			t.Errorf("%s: got %d bytes: %.200v", input, len(fmt.Sprint(err)), err)
		}
	}
}
