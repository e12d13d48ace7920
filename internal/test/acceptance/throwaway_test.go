package acceptance_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// throwAwayGrantsAtOnce wants a lock straight after BootstrapThrowAway, in each state in which a test may find its server.
func (t *bed) throwAwayGrantsAtOnce(client redis.UniversalClient, opts ...redlock.Option) {
	t.ok(client.Set(t.ctx(), "fixture", "data", time.Hour).Err())
	t.ok(redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
	l := t.closing(redlock.NewUniversal(client, opts...))
	k := t.try(l, "a", redlock.Lease(time.Hour))

	t.ok(redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
	t.unlock(k)

	for _, quarantineBegins := range []bool{false, true} {
		t.ok(flushMasters(t.ctx(), client))
		if quarantineBegins {
			t.fails(l.Ready(t.ctx()), redlock.ErrNoQuorum)
		}
		t.ok(redlocktest.BootstrapThrowAway(t.ctx(), client, opts...))
		next := t.got(l.TryLock(t.within(3*time.Second), "a"))
		t.check(next.Token() > k.Token(), "token %d follows %d", next.Token(), k.Token())
		t.unlock(next)
	}
}

func flushMasters(ctx context.Context, client redis.UniversalClient) error {
	if cluster, ok := client.(*redis.ClusterClient); ok {
		return cluster.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error { return master.FlushAll(ctx).Err() })
	}
	return client.FlushAll(ctx).Err()
}

func TestThrowAwayServer(t *testing.T) {
	t.Parallel()
	b := servers(t, 1)
	b.throwAwayGrantsAtOnce(b.plainClientAt(b.Node(0).Addr()))
	b.throwAwayGrantsAtOnce(b.wrappedClientAt(b.Node(0).Addr()), redlock.WithNamespace("shop:"))
}

func TestThrowAwaySentinel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	b, group := replicatedGroup(t)
	b.throwAwayGrantsAtOnce(b.owned(redis.NewFailoverClient(group.FailoverOptions())))
}

func TestThrowAwayCluster(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	takeServerSlot(t)
	(&bed{T: t}).throwAwayGrantsAtOnce(redlocktest.NewCluster(t, 3).Client())
}

func TestThrowAwayNodes(t *testing.T) {
	inBubble(t, func(t *bed) {
		l := t.closing(redlock.New(t.Clients(), redlock.WithMaxTTL(time.Minute)))
		t.ok(redlocktest.BootstrapThrowAwayNodes(t.ctx(), l))
		t.allHaveMaxTTL(time.Minute)

		// A minority goes on voting, and a call waits already.
		t.doAll(t.Nodes()[1:], "FLUSHALL")
		waited := make(chan error, 1)
		go func() { waited <- errOf(l.Lock(t.within(3*time.Second), "a")) }()
		time.Sleep(time.Second)
		t.ok(redlocktest.BootstrapThrowAwayNodes(t.ctx(), l))
		t.ok(<-waited)

		t.Node(0).Kill()
		t.fails(redlocktest.BootstrapThrowAwayNodes(t.ctx(), l), redlock.ErrNoQuorum)
		t.Node(1).Kill()
		time.Sleep(10 * time.Second) // The circuit breakers open meanwhile.
		t.restartEmpty(t.Node(0))
		t.restartEmpty(t.Node(1))
		t.ok(redlocktest.BootstrapThrowAwayNodes(t.ctx(), l))
		t.try(l, "b")

		t.fails(redlocktest.BootstrapThrowAwayNodes(t.ctx(), nil), redlock.ErrConfig)
		t.fails(redlocktest.BootstrapThrowAway(t.ctx(), nil), redlock.ErrConfig)
	})
}
