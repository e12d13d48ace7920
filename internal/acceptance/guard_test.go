package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The restart guard (R9): nodes that may have forgotten locks do not vote.

// R9: a lock is on a bare majority of the nodes, one of which forgets it. A Locker
// that has never seen the fleet gets it from that one and the others, while its
// holder believes in it. With the guard it does not.
func TestDoubleGrant(t *testing.T) {
	t.Parallel()
	for _, m := range []struct {
		name    string
		persist redlocktest.Persistence
		forgets bool
		strike  func(*testing.T, *redlocktest.Node)
	}{
		{"empty restart", redlocktest.None, true, restart},
		{"FLUSHALL", redlocktest.None, true, flush},
		{"restart with data", redlocktest.Always, false, restart},
		{"power loss, everysec", redlocktest.Everysec, true, losePower},
	} {
		for rules, opts := range map[string][]redlock.Option{
			"guard":       nil,
			"guard alone": {redlock.WithoutFencing()},
			"no guard":    {redlock.WithoutRestartGuard()},
		} {
			disk := m.persist == redlocktest.Everysec // embedded nodes have none, and what it loses is left to chance
			if disk && rules == "no guard" {
				continue
			}
			run := func(t *testing.T, fleet *redlocktest.Fleet) {
				doubleGrant(t, fleet, m.strike, rules != "no guard", m.forgets, opts...)
			}
			t.Run(m.name+"/"+rules, func(t *testing.T) {
				t.Parallel()
				if !disk {
					t.Run("embedded", func(t *testing.T) { inBubble(t, run, redlocktest.Persist(m.persist)) })
				}
				if rules == "guard" || nightly { // it goes by what real servers say of themselves
					t.Run("servers", func(t *testing.T) { run(t, servers(t, 3, redlocktest.Persist(m.persist), redlocktest.Proxied())) })
				}
			})
		}
	}
}

func flush(t *testing.T, n *redlocktest.Node) {
	t.Helper()
	do(t, n, "FLUSHALL")
}

// losePower takes the power from a node: what it has not yet fsynced is gone.
func losePower(t *testing.T, n *redlocktest.Node) {
	t.Helper()
	if err := n.PowerLoss(); err != nil {
		t.Fatal(err)
	}
	restart(t, n)
}

func doubleGrant(t *testing.T, fleet *redlocktest.Fleet, strike func(*testing.T, *redlocktest.Node), guarded, forgets bool, opts ...redlock.Option) {
	t.Helper()
	const name = "lock:a"
	opts = append(slices.Clip(opts), redlock.WithNodeTimeout(nodeTimeout))
	a := newLocker(t, fleet, long, opts...)
	unlock(t, held(t, fleet, a, "lock:first"))
	majority := fleet.Len()/2 + 1
	away := fleet.Nodes()[majority:]
	for _, n := range away {
		n.Cut()
	}
	mine := lock(t, a, name, redlock.Lease(long))
	eventually(t, "a bare majority has it", func() bool { return len(fleet.Keys(name)[name]) == majority })
	time.Sleep(nodeTimeout) // what was sent to the others is lost for good
	struck := majority - 1
	strike(t, fleet.Node(struck))
	for _, n := range away {
		n.Mend()
	}

	b := newLockerOf(t, fleet.Clients(), long, opts...)
	if guarded { // it has no vote for any name, whether or not it kept its data
		other := lock(t, b, "lock:other")
		time.Sleep(50 * time.Millisecond)
		if on := fleet.Keys("lock:other")["lock:other"]; slices.Contains(on, struck) {
			t.Errorf("a node in quarantine votes: %v", on)
		}
		unlock(t, other)
	}
	double := false
	var last error
	for range 10 {
		theirs, err := b.TryLock(within(t, guard), name)
		if err == nil {
			double = true
			_ = theirs.Unlock(within(t, guard))
			break
		}
		if last = err; !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum) {
			t.Error(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	if mine.Err() != nil {
		t.Fatalf("it took longer than a TTL: the test shows nothing: %v", mine.Err())
	}
	if wanted := forgets && !guarded; double != wanted {
		t.Fatalf("two holders: %v, want %v: %v", double, wanted, last)
	}
	if piped(fleet) {
		time.Sleep(long) // after a MaxTTL the one that forgot votes again
		everyNode(t, fleet, b, "lock:all")
	}
}

// epochs are what the nodes say of themselves.
func epochs(t *testing.T, fleet *redlocktest.Fleet) (list []string) {
	t.Helper()
	for _, n := range fleet.Nodes() {
		if n.Running() {
			list = append(list, get(t, n, node.EpochKey))
		}
	}
	return list
}

func noEpochs(t *testing.T, fleet *redlocktest.Fleet) {
	t.Helper()
	if list := strings.Join(epochs(t, fleet), ""); list != "" {
		t.Errorf("epochs: %s", list)
	}
}

func TestBootstrap(t *testing.T) {
	t.Parallel()
	raw := func(t *testing.T, fleet *redlocktest.Fleet, opts ...redlock.Option) *redlock.Locker {
		return newLockerOf(t, fleet.Clients(), long, opts...)
	}
	t.Run("new", func(t *testing.T) {
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			l := bootstrap(t, raw(t, fleet))
			k := held(t, fleet, l, "lock:a")
			before := epochs(t, fleet)
			bootstrap(t, l)
			bootstrap(t, raw(t, fleet)) // it does nothing where all is well
			if now := epochs(t, fleet); !slices.Equal(now, before) || slices.Contains(now, "") {
				t.Errorf("epochs were %q and are %q", before, now)
			}
			unlock(t, k)
		})
	})
	t.Run("keys", func(t *testing.T) {
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			put(t, fleet.Node(3), "lock:x", "stranger", 0)
			err := raw(t, fleet).Bootstrap(within(t, guard))
			wantErr(t, "Bootstrap", err, redlock.ErrConfig)
			says(t, "Bootstrap", err, fleet.Node(3).Addr(), "keys", "wait 1m0s")
			if named := blamed(err); len(named) != 1 {
				t.Errorf("nodes named: %v", named)
			}
			noEpochs(t, fleet)
			// Keys of another application are none of ours; patterns in a prefix are none.
			put(t, fleet.Node(2), "app[1]*x", "stranger", 0)
			put(t, fleet.Node(2), "app1x", "stranger", 0)
			wantErr(t, "Bootstrap", raw(t, fleet, redlock.WithKeyPrefix("app[1]*")).Bootstrap(within(t, guard)), redlock.ErrConfig)
			bootstrap(t, raw(t, fleet, redlock.WithKeyPrefix("ap?")))
		})
	})
	t.Run("unreachable", func(t *testing.T) {
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			fleet.Node(4).Kill()
			err := raw(t, fleet).Bootstrap(within(t, guard))
			wantErr(t, "Bootstrap", err, redlock.ErrNoQuorum)
			if named := blamed(err); !slices.Equal(named, []string{fleet.Node(4).Addr()}) {
				t.Errorf("nodes named: %v", named)
			}
			noEpochs(t, fleet)
			restart(t, fleet.Node(4))
			l := raw(t, fleet)
			bootstrap(t, l)
			unlock(t, held(t, fleet, l, "lock:a"))
		})
	})
	t.Run("after a loss", func(t *testing.T) {
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			l := bootstrap(t, raw(t, fleet))
			for i, strike := range []func(*testing.T, *redlocktest.Node){
				func(t *testing.T, n *redlocktest.Node) { do(t, n, "FLUSHALL") }, restart,
			} {
				n := fleet.Node(2 + i)
				strike(t, n)
				for range 2 { // the second time it is in quarantine
					for _, l := range []*redlock.Locker{l, raw(t, fleet)} {
						err := l.Bootstrap(within(t, guard))
						if err == nil || !errors.Is(err, redlock.ErrConfig) && !errors.Is(err, redlock.ErrNoQuorum) {
							t.Fatalf("Bootstrap: %v", err)
						}
					}
					name := fmt.Sprintf("lock:%d", i)
					k := tryLock(t, l, name)
					time.Sleep(50 * time.Millisecond)
					if on := fleet.Keys(name)[name]; slices.Contains(on, 2+i) {
						t.Errorf("a node that forgot votes: %v", on)
					}
					unlock(t, k)
				}
				eventually(t, "quarantine", func() bool { return strings.Count(get(t, n, node.EpochKey), "|") == 5 })
				err := raw(t, fleet).Bootstrap(within(t, guard))
				wantErr(t, "Bootstrap", err, redlock.ErrConfig)
				says(t, "Bootstrap", err, n.Addr(), "has an epoch that is not valid")
			}
		})
	})
	t.Run("without the guard", func(t *testing.T) {
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			bootstrap(t, raw(t, fleet, redlock.WithoutRestartGuard()))
			noEpochs(t, fleet)
		})
	})
}

// A fleet that nobody bootstraps votes after a quarantine.
func TestFleetVotesByItself(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		const maxTTL = 1500 * time.Millisecond
		var mu sync.Mutex
		settled := map[string]int{}
		l := newLockerOf(t, fleet.Clients(), time.Second, redlock.WithMaxTTL(maxTTL), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Kind == redlock.NodeSettled {
				settled[e.Node]++
			}
		}))
		began := time.Now()
		k := lock(t, l, "lock:a")
		if took := time.Since(began); took < maxTTL {
			t.Errorf("they voted after %v", took)
		}
		unlock(t, k)
		everyNode(t, fleet, l, "lock:b")
		mu.Lock()
		defer mu.Unlock()
		if nodes := slices.Sorted(maps.Keys(settled)); !slices.Equal(nodes, addrs(fleet.Nodes())) {
			t.Errorf("settled: %v", settled)
		}
	})
}

// All clients of a fleet must agree on the number of nodes.
func TestClientsDisagree(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		early := newLockerOf(t, fleet.Clients()[:3], time.Second)
		l := newLocker(t, fleet, long)
		_, err := early.Lock(within(t, guard), "lock:a")
		wantErr(t, "Lock", err, redlock.ErrNoQuorum, redlock.ErrConfig)
		says(t, "Lock", err, "list 5 nodes, this one lists 3")

		_, err = redlock.New(fleet.Clients()[:3], redlock.WithTTL(long))
		wantErr(t, "New with three of five", err, redlock.ErrConfig)
		says(t, "New with three of five", err, append(addrs(fleet.Nodes()[:3]), "list 5 nodes, this one lists 3")...)
		unlock(t, tryLock(t, l, "lock:a"))
		unlock(t, tryLock(t, newLocker(t, fleet, time.Second, redlock.WithMaxTTL(long)), "lock:a"))

		for _, n := range fleet.Nodes()[1:] { // all but one have forgotten
			do(t, n, "DEL", "redlock:epoch")
		}
		_, err = redlock.New(fleet.Clients()[:3])
		wantErr(t, "New of a fleet that is nearly new", err, redlock.ErrConfig)
	})
}

// The guard and the tokens cost no round trip: a lock and its release are one
// call each at every node.
func TestNoExtraRoundTrips(t *testing.T) {
	t.Parallel()
	fleet := servers(t, 3)
	const pairs = 50
	l := newLocker(t, fleet, long)
	unlock(t, held(t, fleet, l, "lock:first"))
	nothingLeft(t, fleet)
	for _, n := range fleet.Nodes() {
		do(t, n, "CONFIG", "RESETSTAT")
	}
	for i := range pairs {
		name := fmt.Sprintf("lock:%d", i)
		k := tryLock(t, l, name)
		// A grant that comes after the release is released again.
		eventually(t, "every node has the lock", func() bool { return len(fleet.Keys(name)[name]) == fleet.Len() })
		time.Sleep(2 * time.Millisecond)
		unlock(t, k)
	}
	total := 0
	for _, n := range fleet.Nodes() {
		calls := map[string]int{}
		eventually(t, "all was sent", func() bool {
			clear(calls)
			text, err := n.Client().Info(within(t, guard), "commandstats").Result()
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(text) {
				var count int
				if name, rest, ok := strings.Cut(strings.TrimPrefix(line, "cmdstat_"), ":calls="); ok {
					_, _ = fmt.Sscanf(rest, "%d,", &count)
					calls[name] = count
				}
			}
			return calls["set"] == calls["del"]
		})
		total += calls["evalsha"]
		delete(calls, "config|resetstat") // ours
		delete(calls, "keys")
		for name, count := range calls {
			// All but the first are called by the scripts.
			most := map[string]int{"evalsha": 2*pairs + 20, "info": pairs + 20, "get": 2*pairs + 40, "set": pairs, "time": pairs + 10, "zadd": pairs, "del": pairs, "exists": pairs}[name]
			if count > most {
				t.Errorf("%s at %s: %d calls, at most %d are needed: %v", name, n.Addr(), count, most, calls)
			}
		}
	}
	t.Logf("%.2f calls per pair and node", float64(total)/pairs/3)
	if per := float64(total) / pairs / 3; per < 1.9 || per > 2.1 {
		t.Errorf("%.2f calls per pair and node, want 2", per)
	}
}
