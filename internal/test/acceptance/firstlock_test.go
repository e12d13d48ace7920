package acceptance_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// plain makes a Locker that has only these options.
func (t *bed) plain(opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.closing(redlock.New(t.Clients(), opts...))
}

// startQuarantines asks all nodes for a lock, which they refuse.
func (t *bed) startQuarantines(l *redlock.Locker) {
	t.Helper()
	t.fails(errOf(l.Lock(t.ctx(), "lock:first", redlock.Wait(time.Second))), redlock.ErrNoQuorum, "quarantine")
	// A round ends as soon as it is lost, so some nodes get their epoch only with the next periodic check.
	t.eventually("all nodes have an epoch", func() bool { return len(t.on(keyspace.Epoch)) == t.Len() })
}

func (t *bed) allHaveMaxTTL(want time.Duration) {
	t.Helper()
	for i := range t.Len() {
		t.check(t.epoch(i).MaxTTL == want, "node %d has a MaxTTL of %v, want %v", i, t.epoch(i).MaxTTL, want)
	}
}

func TestMaxTTLOfNewNodes(t *testing.T) {
	t.Parallel()
	const second = time.Second
	short := redlock.WithTTL(second)
	for title, c := range map[string]struct {
		opts                     []redlock.Option
		byFirstLock, byBootstrap time.Duration
	}{
		"a short TTL":                       {[]redlock.Option{short}, 10 * second, 10 * second},
		"a long TTL":                        {[]redlock.Option{redlock.WithTTL(30 * second)}, 30 * second, 30 * second},
		"a TTL of a minute":                 {[]redlock.Option{redlock.WithTTL(time.Minute)}, time.Minute, time.Minute},
		"a TTL above a minute":              {[]redlock.Option{redlock.WithTTL(61 * second)}, 10 * second, 10 * second},
		"a TTL and a MaxTTL above a minute": {[]redlock.Option{redlock.WithTTL(time.Hour), redlock.WithMaxTTL(time.Hour)}, time.Hour, time.Hour},
		"a short MaxTTL":                    {[]redlock.Option{short, redlock.WithMaxTTL(3 * second)}, 10 * second, 3 * second},
		"a long MaxTTL":                     {[]redlock.Option{redlock.WithMaxTTL(30 * second)}, 30 * second, 30 * second},
		"a short quarantine":                {[]redlock.Option{short, redlock.WithMinQuarantine(2 * second)}, 2 * second, 2 * second},
		"a long quarantine":                 {[]redlock.Option{short, redlock.WithMinQuarantine(time.Minute)}, 10 * second, 10 * second},
	} {
		t.Run(title, func(t *testing.T) {
			inBubble(t, func(t *bed) {
				t.startQuarantines(t.plain(c.opts...))
				t.allHaveMaxTTL(c.byFirstLock)
			})
			inBubble(t, func(t *bed) {
				l := t.bootstrap(t.plain(c.opts...))
				t.allHaveMaxTTL(c.byBootstrap)
				t.check(l.MaxTTL() == c.byBootstrap, "the Locker reports %v", l.MaxTTL())
			})
		})
	}
}

func TestFirstWaitIsExplainedOnce(t *testing.T) {
	t.Parallel()
	const explanation = "locks will become available in about 10s"
	inBubble(t, func(t *bed) {
		var log bytes.Buffer
		l := t.plain(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		t.unlock(t.lock(l, "lock:a"))
		each(t.Nodes(), t.flush)
		t.lock(l, "lock:a")
		t.ok(l.Close())
		t.check(strings.Count(log.String(), explanation) == 1, "the log is:\n%s", &log)
		t.check(strings.Contains(log.String(), "WithoutRestartGuard"), "the advice names no Go option:\n%s", &log)
	})
	// While other nodes vote, the ways around the wait are neither needed nor safe.
	inBubble(t, func(t *bed) {
		var log bytes.Buffer
		l := t.bootstrap(t.plain(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		each(t.Nodes()[1:], t.flush)
		t.lock(l, "lock:a")
		t.ok(l.Close())
		t.check(!strings.Contains(log.String(), explanation), "the log is:\n%s", &log)
	})
}

func TestForceBootstrap(t *testing.T) {
	t.Parallel()
	t.Run("it ends the wait of a client, and keeps the longest MaxTTL", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			waiter := t.plain(redlock.WithMaxTTL(time.Hour))
			got := t.asks(waiter)
			time.Sleep(time.Second)
			t.restartEmpty(t.Node(0))
			t.do(t.Node(0), "SET", "cache:1", "a")
			t.ok(t.plain(redlock.WithMaxTTL(10 * time.Second)).ForceBootstrap(t.ctx()))
			t.allHaveMaxTTL(time.Hour)
			t.prompt(2*time.Second, func() { t.ok((<-got).err) })
		})
	})
	t.Run("every node gets the longest MaxTTL that one has", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			l := t.plain()
			t.startQuarantines(l)
			t.do(t.Node(2), "SET", keyspace.Epoch, strings.Replace(t.snapshot(2), "|10000|", "|30000|", 1))
			t.ok(l.ForceBootstrap(t.ctx()))
			t.allHaveMaxTTL(30 * time.Second)
		})
	})
	t.Run("every node gets a floor above the counters of all", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			highest := time.Now().Add(time.Hour).UnixMicro()
			t.ok(t.Node(4).Client().ZAdd(t.ctx(), keyspace.Counters, redis.Z{Score: float64(highest), Member: "1"}).Err())
			t.ok(t.plain().ForceBootstrap(t.ctx()))
			t.Node(4).Kill()
			token := t.try(t.plain(), "lock:a").Token()
			t.check(token > uint64(highest), "token %d is not above %d", token, highest)
		})
	})
	t.Run("tokens begin a minute ahead of the clocks", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			t.startQuarantines(t.plain())
			t.ok(t.plain().ForceBootstrap(t.ctx()))
			lead := time.Until(time.UnixMicro(int64(t.try(t.plain(), "lock:a").Token())))
			t.check(lead >= time.Minute, "the token is %v ahead", lead)
		})
	})
	t.Run("one node that votes makes it refuse", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			t.held(t.bootstrap(t.plain()), "lock:a")
			each(t.Nodes()[1:], t.flush)
			l := t.plain()
			t.fails(l.ForceBootstrap(t.ctx()), redlock.ErrConfig, "1 of 5 nodes are already voting")
			t.fails(l.Ready(t.ctx()), redlock.ErrNoQuorum)
		})
	})
	t.Run("a long lock that one node has kept makes it refuse, and the note of one does not", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			holder := t.bootstrap(t.plain())
			t.ok(errOf(t.try(holder, "lock:a", redlock.Lease(time.Hour)).Detach()))
			t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == t.Len() })
			t.ok(holder.Close())
			each(t.Nodes()[1:], t.flush)
			t.do(t.Node(0), "DEL", keyspace.Epoch)
			l := t.plain()
			t.fails(l.ForceBootstrap(t.ctx()), redlock.ErrConfig, `lock "lock:a" is held`)
			t.do(t.Node(0), "DEL", "lock:a")
			t.ok(l.ForceBootstrap(t.ctx()))
		})
	})
	t.Run("a node at its maxmemory is served too", func(t *testing.T) {
		b := servers(t, 1)
		l := b.plain(patient(long, nil)...)
		b.do(b.Node(0), "CONFIG", "SET", "maxmemory", "1")
		b.ok(l.ForceBootstrap(b.ctx()))
	})
	t.Run("a node that restarts after its survey is not vouched for", func(t *testing.T) {
		inBubble(t, func(t *bed) {
			l := t.plain()
			t.Node(4).Delay(50 * time.Millisecond)
			time.AfterFunc(10*time.Millisecond, func() { t.restartEmpty(t.Node(0)) })
			t.check(l.ForceBootstrap(t.ctx()) != nil, "no error")
			t.check(!t.epoch(0).CaughtUp, "the node votes")
		}, redlocktest.Proxied())
	})
}

func TestBypassedGuardIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		var w witness
		unguarded := []redlock.Option{redlock.WithoutRestartGuard(), redlock.WithNamespace("shop:"), w.watch(redlock.NodeGuardBypassed)}
		early := t.plain(unguarded...)
		t.unlock(t.held(early, "lock:a"))
		t.ok(early.Close())
		t.check(len(w.of(redlock.NodeGuardBypassed)) == 0, "a warning on nodes without an epoch")

		t.ok(t.plain(redlock.WithNamespace("shop:")).ForceBootstrap(t.ctx()))
		t.Node(0).Kill()
		l := t.plain(unguarded...)
		for _, n := range t.Nodes()[:2] { // The first node is seen late, and the second twice.
			n.Kill()
			for range 5 {
				t.unlock(t.lock(l, "lock:a"))
				time.Sleep(time.Second)
			}
			t.restart(n)
			time.Sleep(5 * time.Second)
			t.unlock(t.held(l, "lock:a"))
		}
		warnings := len(w.of(redlock.NodeGuardBypassed))
		t.check(warnings == 5 && len(w.nodes(redlock.NodeGuardBypassed)) == 5, "%d warnings: %v", warnings, w.nodes(redlock.NodeGuardBypassed))
	}, redlocktest.Persist(redlocktest.Always))
}

// A client with neither guard nor tokens needs no right to the epoch.
func TestUnguardedClientMayNotReadTheEpoch(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		t.locker(long)
		t.do(t.Node(0), words("ACL SETUSER dev on >secret +@all &* ~lock:* ~redlock:[^e]*")...)
		var w witness
		l := t.lockerAt([]string{t.urlsOf("dev:secret@")[0] + "?guard=off"}, long,
			redlock.WithoutFencing(), w.watch(redlock.NodeDown, redlock.NodeGuardBypassed))
		t.unlock(t.try(l, "lock:a"))
		t.ok(l.Close())
		t.check(len(w.events) == 0, "events: %v", w.events)
	})
}
