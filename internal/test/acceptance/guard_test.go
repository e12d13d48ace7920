package acceptance_test

// The restart guard (R9): nodes that may have forgotten locks do not vote.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func (t *bed) flush(n *server) { t.do(n, "FLUSHALL") }

// losePower takes from a node what it has not yet fsynced.
func (t *bed) losePower(n *server) {
	t.ok(n.PowerLoss())
	t.restart(n)
}

// A lock is on a bare majority of the nodes, one of which forgets it. A Locker that has never seen the
// fleet gets it from that one and the others, while its holder believes in it. With the guard it does not.
func TestDoubleGrant(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]struct {
		persist redlocktest.Persistence
		strike  func(*bed, *server)
	}{
		"empty restart":        {redlocktest.None, (*bed).restart},
		"FLUSHALL":             {redlocktest.None, (*bed).flush},
		"restart with data":    {redlocktest.Always, (*bed).restart},
		"power loss, everysec": {redlocktest.Everysec, (*bed).losePower},
	} {
		for rules, opt := range map[string]redlock.Option{
			"guard": nil, "guard alone": redlock.WithoutFencing(), "no guard": redlock.WithoutRestartGuard(),
		} {
			guarded, persist := rules != "no guard", redlocktest.Persist(m.persist)
			disk := m.persist == redlocktest.Everysec // embedded nodes have none, and what it loses is left to chance
			run := func(t *bed) { t.doubleGrant(m.strike, guarded, !guarded && m.persist == redlocktest.None, opt) }
			if !disk {
				t.Run(name+"/"+rules+"/embedded", func(t *testing.T) {
					t.Parallel()
					inBubble(t, run, persist)
				})
			}
			if rules == "guard" || nightly && (guarded || !disk) { // it goes by what real servers say of themselves
				t.Run(name+"/"+rules+"/servers", func(t *testing.T) { onServers(t, 3, run, persist, redlocktest.Proxied()) })
			}
		}
	}
}

func (t *bed) doubleGrant(strike func(*bed, *server), guarded, double bool, opt redlock.Option) {
	a, struck := t.locker(long, opt, brisk), t.Len()/2
	t.unlock(t.held(a, "lock:first"))
	each(t.Nodes()[struck+1:], (*server).Cut)
	mine := t.lock(a, "lock:a", redlock.Lease(long))
	outlastRequests()
	strike(t, t.Node(struck))
	each(t.Nodes()[struck+1:], (*server).Mend)

	b := t.lockerOf(t.Clients(), long, opt, brisk)
	if guarded {
		t.hasNoVote(b, struck) // for any name, whether or not it kept its data
	}
	t.check(t.takesToo(b, mine) == double, "two holders: %v", !double)
	if t.piped {
		time.Sleep(long) // after a MaxTTL the one that forgot votes again
		t.allVote(b, "lock:all")
	}
}

func (t *bed) hasNoVote(l *redlock.Locker, i int) {
	t.Helper()
	k := t.lock(l, "lock:other")
	time.Sleep(50 * time.Millisecond)
	t.check(!slices.Contains(t.on("lock:other"), i), "a node in quarantine votes")
	t.unlock(k)
}

// takesToo says whether l gets a lock that another holds.
func (t *bed) takesToo(l *redlock.Locker, held *redlock.Lock) bool {
	t.Helper()
	defer func() { t.check(held.Err() == nil, "it took longer than a TTL: the test shows nothing") }()
	for range 10 {
		_, err := l.TryLock(t.ctx(), held.Name())
		if !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum) {
			t.ok(err)
			return true
		}
		time.Sleep(20 * time.Millisecond)
	}
	return false
}

// Bootstrap is for nodes that are all there and all new, and does nothing where all is well.
func TestBootstrap(t *testing.T) {
	onEach(t, func(t *bed) {
		fresh := func(opts ...redlock.Option) *redlock.Locker { return t.lockerOf(t.Clients(), long, opts...) }
		t.bootstrap(fresh(redlock.WithoutRestartGuard()))
		t.Node(4).Kill()
		err := fresh().Bootstrap(t.ctx())
		t.fails(err, redlock.ErrNoQuorum)
		t.blames(err, t.Node(4).Addr())
		t.restart(t.Node(4))

		t.do(t.Node(3), "MSET", "app[1]*x", "stranger", "app1x", "stranger")
		for _, prefix := range []string{"", "app[1]*"} {
			err = fresh(redlock.WithKeyPrefix(prefix)).Bootstrap(t.ctx())
			t.fails(err, redlock.ErrConfig, "keys", "wait 1m0s")
			t.blames(err, t.Node(3).Addr())
		}
		t.check(len(t.on(keyspace.Epoch)) == 0, "epochs on %v", t.on(keyspace.Epoch))
		t.bootstrap(fresh(redlock.WithKeyPrefix("ap?"))) // keys of another application are none of ours; a prefix is no pattern

		l := fresh()
		t.held(l, "lock:a")
		epoch := t.get(t.Node(0), keyspace.Epoch)
		t.bootstrap(l)
		t.all(t.Nodes()[:1], keyspace.Epoch, epoch)
	})
}

// It ends the quarantine of no node that has forgotten, also not for the Locker that once bootstrapped them.
func TestBootstrapAfterALoss(t *testing.T) {
	onEach(t, func(t *bed) {
		l := t.locker(long)
		for i, strike := range []func(*server){t.flush, t.restart} {
			strike(t.Node(i))
			for range 2 { // the second time it is in quarantine
				for _, l := range []*redlock.Locker{l, t.locker(long)} {
					err := l.Bootstrap(t.ctx())
					t.check(errors.Is(err, redlock.ErrConfig) || errors.Is(err, redlock.ErrNoQuorum), "Bootstrap: %v", err)
				}
				t.hasNoVote(l, i)
			}
			t.eventually("quarantine", func() bool { return t.get(t.Node(i), keyspace.Epoch) != "" })
			t.fails(t.locker(long).Bootstrap(t.ctx()), redlock.ErrConfig, t.Node(i).Addr(), "has been used before")
		}
	})
}

// A fleet that nobody bootstraps votes after a MaxTTL. By default that takes 10 s at least, so that
// locks up to that are safe whatever the nodes forget, and whoever finds them.
func TestFleetVotesByItself(t *testing.T) {
	t.Parallel()
	for quarantine, opts := range map[time.Duration][]redlock.Option{
		1500 * time.Millisecond: {redlock.WithMinQuarantine(time.Second)}, 10 * time.Second: nil,
	} {
		inBubble(t, func(t *bed) {
			var w witness
			began := time.Now()
			opts = append(opts, redlock.WithTTL(time.Second), redlock.WithMaxTTL(1500*time.Millisecond), w.watch())
			l := t.closing(redlock.New(t.Clients(), opts...))
			t.lock(l, "lock:a")
			took := time.Since(began)
			t.check(took >= quarantine && took <= quarantine+2*time.Second, "they voted after %v, want %v", took, quarantine)
			t.allVote(l, "lock:b")
			t.check(len(w.nodes(redlock.NodeSettled)) == t.Len(), "settled: %v", w.nodes(redlock.NodeSettled))
		})
	}
}

// All clients of a fleet must agree on the number of nodes.
func TestClientsDisagree(t *testing.T) {
	const told = "list 5 nodes, but this client lists 3"
	onEach(t, func(t *bed) {
		early := t.lockerOf(t.Clients()[:3], time.Second)
		l := t.locker(long)
		t.fails(errOf(early.Lock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, redlock.ErrConfig, told)
		_, err := redlock.New(t.Clients()[:3], redlock.WithTTL(long))
		t.fails(err, redlock.ErrConfig, told, t.Node(0).Addr(), t.Node(1).Addr(), t.Node(2).Addr())
		t.unlock(t.try(l, "lock:a"))
		t.unlock(t.try(t.locker(time.Second, redlock.WithMaxTTL(long)), "lock:a"))
		t.doAll(t.Nodes()[1:], "DEL", keyspace.Epoch) // all but one have forgotten
		t.fails(errOf(redlock.New(t.Clients()[:3], unhurried)), redlock.ErrConfig)
	})
}

// The guard and the tokens cost no round trip: a lock and its release are one call each at every node.
func TestNoExtraRoundTrips(t *testing.T) {
	const pairs = 50
	most := map[string]int{ // all but the first are called by the scripts
		"evalsha": 2*pairs + 20, "info": pairs + 20, "get": 2*pairs + 40, "time": pairs + 10,
		"set": pairs, "zadd": pairs, "del": pairs, "exists": 2 * pairs,
	}
	perSecond := map[string]int{"evalsha": 1, "info": 3, "get": 2, "pttl": 4} // of the Locker's check of a node
	onServers(t, 3, func(t *bed) {
		l := t.locker(long)
		t.unlock(t.held(l, "lock:first"))
		t.nothingLeft()
		t.doAll(t.Nodes(), "CONFIG", "RESETSTAT")
		stats := func(n *server) string { return n.Client().Info(t.ctx(), "commandstats").Val() }
		for _, n := range t.Nodes() { // a batch with a script that the node does not know is sent twice
			t.eventually("the Locker has looked after the idle node", func() bool { return strings.Contains(stats(n), "cmdstat_pttl:") })
		}
		// The fast path rounds its cap of tokens down to seconds, and so refuses those just above the floor of Bootstrap.
		time.Sleep(time.Second)
		began := time.Now()
		t.doAll(t.Nodes(), "CONFIG", "RESETSTAT")
		for i := range pairs {
			k := t.try(l, fmt.Sprint("lock:", i))
			t.eventually("every node has the lock", func() bool { return len(t.on(k.Name())) == t.Len() })
			time.Sleep(2 * time.Millisecond) // a grant that is heard after the release is released again
			t.unlock(k)
		}
		t.nothingLeft()
		scripts := 0
		for _, n := range t.Nodes() {
			for _, m := range regexp.MustCompile(`cmdstat_(\w+):calls=(\d+)`).FindAllStringSubmatch(stats(n), -1) {
				calls, _ := strconv.Atoi(m[2])
				calls -= perSecond[m[1]] * (1 + int(time.Since(began).Seconds()))
				t.check(calls <= most[m[1]] || m[1] == "keys", "%s, and at most %d are needed", m[0], most[m[1]]) // KEYS is the test's
				if m[1] == "evalsha" {
					scripts += calls
				}
			}
		}
		per := float64(scripts) / pairs / 3
		t.Logf("%.2f calls per pair and node", per)
		t.check(per >= 1.9 && per <= 2.1, "want 2")
	})
}

// Programs that exit at once, even without Close, bring a restarted node back: one starts its
// quarantine, and one lets it catch up. That also holds for a distant node, beside one that hangs.
func TestShortLivedProgramsBringANodeBack(t *testing.T) {
	const ttl = 10 * time.Second
	t.Parallel()
	inBubble(t, func(t *bed) {
		t.ok(t.locker(ttl).Close())
		program := func() {
			l := t.lockerOf(t.Clients(), ttl, brisk)
			each(t.Nodes(), (*server).CutIn) // Nothing that it sends from now on arrives, as after its exit.
			t.ok(l.Close())
			each(t.Nodes()[:4], (*server).Mend)
		}
		t.Node(4).Cut()
		t.restartEmpty(t.Node(0))
		t.Node(0).Delay(50 * time.Millisecond)

		program()
		t.check(t.epoch(0).Quarantine == ttl, "the quarantine has not begun: %+v", t.epoch(0))
		time.Sleep(ttl)
		program()
		t.check(t.epoch(0).CaughtUp, "the node has not caught up")
	})
}
