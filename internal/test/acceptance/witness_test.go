package acceptance_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// serviceTTL is the TTL and the quarantine of the tests behind a proxy. It is the shortest TTL for which patient
// gives a node its full 2 s, and a busy machine needs these for the way through the proxy.
const serviceTTL = 5 * time.Second

// service is one endpoint of a hosted service whose scripts may not call INFO, with two servers behind it.
type service struct {
	*bed
	proxy         *serviceproxy.Proxy
	master, spare *server
}

func onService(t *testing.T, f func(*service), opts ...redlocktest.Option) {
	opts = append(opts, redlocktest.Args(serviceproxy.ServerArgs()...), redlocktest.Args("--repl-diskless-sync-delay", "0"))
	onServers(t, 2, func(t *bed) {
		f(&service{bed: t, proxy: serviceproxy.Start(t, t.Node(0).Addr()), master: t.Node(0), spare: t.Node(1)})
	}, opts...)
}

func (t *service) urls() []string { return []string{"redis://" + t.proxy.Addr()} }

func (t *service) witnessLocker(opts ...redlock.Option) *redlock.Locker {
	return t.lockerAt(t.urls(), serviceTTL, append(opts, redlock.WithWitnessGuard())...)
}

func (t *service) info(n *server, section string) string {
	return fmt.Sprint(n.Client().Do(t.ctx(), serviceproxy.InfoCommand, section).Val())
}

// replicate makes one server a replica of the other, and waits until it has the data.
func (t *service) replicate(replica, master *server) {
	host, port, _ := net.SplitHostPort(master.Addr())
	t.do(replica, "REPLICAOF", host, port)
	t.eventually("the replica has the data", func() bool {
		return strings.Contains(t.info(replica, "replication"), "master_link_status:up")
	})
}

// replicateNextWrites waits until a replica has all that its master has written so far.
func (t *service) replicateNextWrites(replica, master *server) {
	t.do(master, "SET", "replicated", "yes")
	t.all([]*server{replica}, "replicated", "yes")
}

// restartWithData restarts a server, and makes sure that it has loaded the key "saved" from its disk.
func (t *service) restartWithData(n *server) {
	t.restart(n)
	t.eventually("the data is back", func() bool { return n.Client().Get(t.ctx(), "saved").Val() == "yes" })
}

func (t *service) promote(n *server) { t.do(n, "REPLICAOF", "NO", "ONE") }

// Each case makes a copy of the data that has a valid epoch, and returns the step that puts the copy into service.
// A lock is granted in between, which the copy lacks. Nobody else may get that lock while it is valid.
func TestWitnessNoticesLostData(t *testing.T) {
	t.Parallel()
	for name, makeCopy := range map[string]func(*service) (useCopy func()){
		"restart from a snapshot": func(t *service) func() {
			t.do(t.master, "SET", "saved", "yes")
			// A rewritten append-only file is a snapshot, and it stays one if nothing is appended.
			t.do(t.master, "BGREWRITEAOF")
			t.eventually("the snapshot is written", func() bool {
				return strings.Contains(t.info(t.master, "persistence"), "aof_rewrite_in_progress:0")
			})
			t.do(t.master, "CONFIG", "SET", "appendonly", "no")
			return func() { t.restartWithData(t.master) }
		},
		"the same process loads a snapshot": func(t *service) func() {
			t.do(t.master, "SAVE")
			return func() { t.do(t.master, "DEBUG", "RELOAD", "NOSAVE") }
		},
		"failover after a full synchronisation": func(t *service) func() {
			t.replicate(t.spare, t.master)
			t.promote(t.spare)
			return func() { t.proxy.LeadTo(t.spare.Addr()) }
		},
		"failover to a replica that saw the witness being written": func(t *service) func() {
			t.replicate(t.spare, t.master)
			t.do(t.master, "FLUSHALL")
			t.unlock(t.lock(t.witnessLocker(), "lock:a"))
			t.replicateNextWrites(t.spare, t.master)
			t.promote(t.spare)
			return func() { t.proxy.LeadTo(t.spare.Addr()) }
		},
		"the same process is demoted, resynchronised and promoted": func(t *service) func() {
			t.replicate(t.spare, t.master)
			t.promote(t.spare)
			return func() {
				t.replicate(t.master, t.spare)
				t.promote(t.master)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onService(t, func(t *service) {
				holder := t.bootstrap(t.witnessLocker())
				useCopy := makeCopy(t)
				rival := t.witnessLocker()
				first := t.lock(holder, "lock:a", redlock.Lease(serviceTTL))
				useCopy()

				second := t.lock(rival, "lock:a")
				t.check(first.Err() != nil, "two holders")
				t.check(second.Token() > first.Token(), "token %d follows %d", second.Token(), first.Token())
			}, redlocktest.Persist(redlocktest.Everysec), redlocktest.Args("--enable-debug-command", "yes"))
		})
	}
}

// The commands of an append-only file are a copy too.
func TestWitnessNoticesARestartFromTheLog(t *testing.T) {
	onService(t, func(t *service) {
		l := t.bootstrap(t.witnessLocker())
		epoch := t.get(t.master, keyspace.Epoch)
		t.do(t.master, "SET", "saved", "yes")
		t.restartWithData(t.master)
		t.eventually("the quarantine has begun", func() bool {
			_ = l.Ready(t.ctx())
			current := t.master.Client().Get(t.ctx(), keyspace.Epoch).Val()
			return current != "" && current != epoch
		})
	}, redlocktest.Persist(redlocktest.Always))
}

// A snapshot and a new replica lose nothing, and cost no vote. Locks are handed over as on any other server.
func TestWitnessKeepsTheVoteWhileNothingIsLost(t *testing.T) {
	onService(t, func(t *service) {
		// An ACL cannot name a renamed command, but the category @dangerous includes INFO.
		_, commands, _ := strings.Cut(leastPrivilege, "+info ")
		t.do(t.master, words("ACL SETUSER shop on >secret ~shop:* &shop:* +@dangerous +object|encoding +append "+commands)...)
		urls := []string{"redis://shop:secret@" + t.proxy.Addr()}
		t.everyLocker = []redlock.Option{inShop, redlock.WithWitnessGuard()}
		l := t.bootstrap(t.lockerAt(urls, userTTL))
		epoch := t.get(t.master, "shop:"+keyspace.Epoch)

		t.do(t.master, "SAVE")
		t.replicate(t.spare, t.master)
		t.useReadersPermitsAndSets(l)
		t.check(t.handsOver(urls, 10), "a lock is not handed over")
		t.check(t.get(t.master, "shop:"+keyspace.Epoch) == epoch, "the epoch has changed")
		t.check(len(t.master.Client().Keys(t.ctx(), "redlock:*").Val()) == 0, "keys outside the namespace: %v", t.Keys("*"))
	})
}

// On Valkey 9.1 the encoding of a string depends on the length of its key.
func TestWitnessInALongNamespace(t *testing.T) {
	onService(t, func(t *service) {
		l := t.bootstrap(t.witnessLocker(redlock.WithNamespace(strings.Repeat("n", 150) + ":")))
		t.unlock(t.try(l, "lock:a"))
		t.do(t.master, "DEBUG", "RELOAD")
		t.fails(errOf(l.TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "quarantine")
	}, redlocktest.Args("--enable-debug-command", "yes"))
}

func TestWitnessIsAnExplicitChoice(t *testing.T) {
	onService(t, func(t *service) {
		t.fails(errOf(redlock.Open(t.urls(), unhurried)), redlock.ErrConfig, "does not allow INFO in scripts", "?guard=witness", "WithWitnessGuard")
		t.check(len(t.Keys("*")) == 0, "a refused client has written %v", t.Keys("*"))
	})
}

// Here APPEND leaves the encoding alone, as it might on a server that only imitates Redis.
func TestWitnessIsRefusedWhereItWouldNoticeNothing(t *testing.T) {
	onService(t, func(t *service) {
		t.fails(errOf(redlock.Open(t.urls(), redlock.WithWitnessGuard(), unhurried)), redlock.ErrConfig, "the witness guard cannot work")
		t.check(len(t.Keys("*")) == 0, "a refused client has written %v", t.Keys("*"))
	}, redlocktest.Args("--rename-command", "APPEND", "unused", "--rename-command", "SETNX", "APPEND"))
}

// Scripts cannot count evictions without INFO, so the client does, and the node stops voting.
func TestWitnessAndEvictions(t *testing.T) {
	onService(t, func(t *service) {
		l := t.bootstrap(t.witnessLocker())
		t.unlock(t.try(l, "lock:a"))
		for i := 0; strings.Contains(t.info(t.master, "stats"), "\nevicted_keys:0"); i++ {
			t.do(t.master, "SET", fmt.Sprint("cache:", i), strings.Repeat("x", 100_000), "EX", 3600)
		}
		var err error
		t.eventually("the node stops voting", func() bool {
			err = l.Ready(t.ctx())
			return errors.Is(err, redlock.ErrConfig) // On a busy machine a time-out may come first.
		})
		t.fails(err, redlock.ErrNoQuorum, redlock.ErrConfig, "node has evicted keys", "noeviction")

		t.do(t.master, "CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "noeviction")
		t.eventually("the node votes again", func() bool { return l.Ready(t.ctx()) == nil })
	}, redlocktest.Args("--maxmemory", "8mb", "--maxmemory-policy", "volatile-ttl"))
}

// Where scripts may call INFO, the option changes nothing. So clients with and without it agree on the epoch.
func TestWitnessIsNotUsedOnOrdinaryServers(t *testing.T) {
	onEach(t, func(t *bed) {
		held := t.try(t.locker(long), "lock:a")
		l := t.locker(long, redlock.WithWitnessGuard())
		t.unlock(t.try(l, "lock:b"), held)
		t.check(len(t.on(keyspace.Witness)) == 0, "there is a witness")
	})
}
