package acceptance_test

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// leastPrivilege is the minimal set of ACL rules for lock names that begin with "lock:".
const leastPrivilege = "~lock:* ~redlock:* &redlock:* +info +eval +evalsha +set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish +subscribe"

// queuePermissions are the rules that are needed only to queue and notify waiters.
var queuePermissions = []string{"&redlock:*", "+zrangebyscore", "+zrem", "+publish", "+subscribe"}

const (
	// aclTTL is short, because a user that lacks a permission may have to wait for a key to expire.
	aclTTL = 2 * time.Second
	// waiterTTL is for tests in which Lockers wait for each other.
	waiterTTL = 4 * time.Second
	// handoffAttempts allows for handoffs that come too late on a loaded machine.
	handoffAttempts = 10
)

// docs/servers.md lists exactly the rules in leastPrivilege, once, and the README links to them. The rules for a
// cluster, whose patterns begin with a hash tag, and the Kubernetes manifest have their own tests.
func TestDocumentedPermissions(t *testing.T) {
	text, err := os.ReadFile("../../../docs/servers.md")
	lines := regexp.MustCompile(`(?m)^ACL SETUSER \S+ on >\S+ resetchannels (~[^{].*)$`).FindAllStringSubmatch(string(text), -1)
	if len(lines) != 1 || lines[0][1] != leastPrivilege {
		t.Errorf("docs/servers.md grants %q, want %q: %v", lines, leastPrivilege, err)
	}
	const link = "(docs/servers.md#acl-permissions)"
	if readme, err := os.ReadFile("../../../README.md"); !strings.Contains(string(readme), link) {
		t.Errorf("the README does not link to %s: %v", link, err)
	}
}

// A new user has access to all channels on Redis 6.2, and on later versions with this setting. Such a server rejects a
// channel pattern unless resetchannels precedes it.
func TestDocumentedPermissionsReplaceAccessToAllChannels(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Args("--acl-pubsub-default", "allchannels"))
	admin := fleet.Node(0).Client()
	text, err := os.ReadFile("../../../docs/servers.md")
	require.NoError(t, err)
	lines := regexp.MustCompile(`(?m)^ACL SETUSER locks .*`).FindAllString(string(text), -1)
	require.Equal(t, "documented rules", len(lines), 2)
	for _, line := range lines {
		if strings.Contains(redlocktest.ServerVersion(), "v=6.") {
			// The manual gives this adjustment for a cluster older than Redis 7.
			line = strings.Replace(line, "+spublish +ssubscribe", "+publish +subscribe", 1)
		}
		require.NoError(t, admin.Do(t.Context(), splitCommand(line)...).Err())
		users, err := admin.ACLList(t.Context()).Result()
		require.NoError(t, err)
		pattern := regexp.MustCompile(`&\S+`).FindString(line)
		if !strings.Contains(strings.Join(users, "\n"), " "+pattern+" ") {
			t.Errorf("no user has the channel pattern %q: %q", pattern, users)
		}
		require.NoError(t, admin.ACLDelUser(t.Context(), "locks").Err())
	}
}

// addUserWithout creates a user that has the rules in leastPrivilege except the omitted ones. It returns the URLs of
// the nodes with that user's credentials.
func (t *fixture) addUserWithout(user string, omitted ...string) []string {
	rules := slices.DeleteFunc(strings.Fields(leastPrivilege), func(rule string) bool {
		return slices.Contains(omitted, rule)
	})
	t.runCommandOnAll(t.Nodes(), splitCommand("ACL SETUSER "+user+" reset on >secret resetchannels "+strings.Join(rules, " "))...)
	return t.urlsWithCredentials(user + ":secret@")
}

func splitCommand(command string) (list []any) {
	for word := range strings.FieldsSeq(command) {
		list = append(list, word)
	}
	return list
}

// lockerForUserWithout calls addUserWithout and returns a Locker for that user. It uses default go-redis clients, which
// send additional commands when they connect.
func (t *fixture) lockerForUserWithout(name string, omitted ...string) *redlock.Locker {
	t.addUserWithout(name, omitted...)
	return t.lockerFromClients(t.clientsWith(func(o *redis.Options) { o.Username, o.Password = name, "secret" }), waiterTTL)
}

func (t *fixture) urlsWithCredentials(credentials string) (urls []string) {
	for _, n := range t.Nodes() {
		urls = append(urls, "redis://"+credentials+n.Addr())
	}
	return urls
}

// The rules in leastPrivilege are sufficient for every operation.
func TestLeastPrivilege(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		urls := t.addUserWithout("locker")
		require.NoError(t, t.runBasicOperations(urls))
		t.assertTrue(t.observesHandoff(urls, handoffAttempts), "no lock was handed off")
		locker := t.lockerFromURLs(urls, aclTTL)
		lock := t.mustAcquire(locker, "lock:a")
		require.NoError(t, lock.Downgrade(t.ctx()))
		other := t.mustLock(locker.TryRLock(t.ctx(), "lock:a"))
		require.NoError(t, lock.Extend(t.ctx()))
		s, err := locker.Inspect(t.ctx(), "lock:a")
		t.assertTrue(err == nil && len(s.Readers) == 2, "Inspect: %+v, %v", s, err)
		t.mustUnlock(lock, other)
		t.runCommandOnAll(t.Nodes(), splitCommand("SET forbidden data EX 99")...)
		t.mustUnlock(t.mustAcquire(locker, "lock:kept", redlock.MinHold(time.Minute)))
		list, err := locker.List(t.ctx(), "")
		t.assertTrue(err == nil && len(list) > 0 && list[len(list)-1].Name == "lock:kept", "List: %+v, %v", list, err)
		require.NoError(t, locker.Ready(t.ctx()))
		require.NoError(t, locker.Close()) // Otherwise this Locker might perform the catch-up below.
		require.NoError(t, t.flushAndCatchUp(urls))
	})
}

// Removing any single rule from leastPrivilege breaks a feature. If that is basic locking, the error lists the required
// permissions.
func TestEveryPermissionIsNeeded(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	for rule := range strings.FieldsSeq(leastPrivilege) {
		t.Run(rule, func(t *testing.T) {
			nodeCount := 1
			// A catch-up needs other nodes, and one case checks an error that names several nodes.
			if rule == "+zrevrange" || rule == "+evalsha" {
				nodeCount = 3
			}
			runOnServers(t, nodeCount, func(t *fixture) {
				urls := t.addUserWithout("locker", rule)
				err := t.runBasicOperations(urls)
				switch {
				case slices.Contains(queuePermissions, rule):
					require.NoError(t, err) // Uncontended locks still work.
					t.assertTrue(!t.observesHandoff(urls, 3), "a lock was handed off without the permission")
				case rule == "+zrevrange": // Only a catch-up uses this command.
					require.NoError(t, err)
					err = t.flushAndCatchUp(urls)
					t.assertTrue(strings.Contains(fmt.Sprint(err), "could be queried for their fencing tokens"),
						"catching up: %v", err)
				default:
					t.requireErrorMatches(err,
						append(splitCommand(leastPrivilege)[2:], "redlock:*", redlock.ErrNoQuorum)...)
					t.assertTrue(len(failedNodes(err)) > nodeCount/2, "too few nodes are named in %q", err)
				}
			})
		})
	}
}

// runBasicOperations bootstraps new nodes, then acquires, extends, inspects, resumes and releases a lock. It returns
// the first error, but starts over if a node times out on a loaded machine.
func (t *fixture) runBasicOperations(urls []string) (err error) {
	for range 10 {
		if err = t.runBasicOperationsOnce(urls); !strings.Contains(fmt.Sprint(err), "no answer within the node timeout") {
			break
		}
	}
	return err
}

func (t *fixture) runBasicOperationsOnce(urls []string) error {
	const name = "lock:a"
	locker, ctx := t.lockerFromURLs(urls, aclTTL), t.ctx()
	defer locker.Close()
	if err := locker.Bootstrap(ctx); err != nil {
		return err
	}
	lock, err := locker.Lock(ctx, name)
	if err != nil {
		return err
	}
	time.Sleep(5 * time.Millisecond) // Give Extend something to add.
	if _, err := locker.TryLock(ctx, name); !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	if err := cmp.Or(lock.Extend(ctx), errOf(locker.Inspect(ctx, name)), lock.Unlock(ctx), locker.ForceUnlock(ctx, name)); err != nil {
		return err
	}
	forEach(t.Nodes(), t.raiseTokenCounters)
	if lock, err = locker.TryLock(ctx, name); err != nil {
		return err
	}
	value, err := lock.Detach()
	require.NoError(t, err)
	if lock, err = locker.Resume(ctx, name, value); err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

// observesHandoff reports whether a lock is handed off to a waiter within the given number of attempts. It returns
// false if the waiter fails, or acquires the lock only by polling.
func (t *fixture) observesHandoff(urls []string, attempts int) bool {
	var recorder eventRecorder
	a, b := t.lockerFromURLs(urls, aclTTL, recorder.observer()), t.lockerFromURLs(urls, aclTTL, recorder.observer())
	defer a.Close()
	defer b.Close()
	for attempt := range attempts {
		a, b = b, a // Only a Locker that has waited itself learns of other waiters.
		lock := t.mustAcquire(a, "lock:a")
		results := t.startWaiters("lock:a", b)
		// Joining the queue takes longer if a node is slow.
		time.Sleep(time.Duration(3+attempt) * 100 * time.Millisecond)
		_ = lock.Unlock(t.ctx()) // If a missing permission makes this fail, the key expires.
		if next := <-results; next.err != nil || next.lock.Unlock(t.ctx()) != nil {
			return false
		}
		if slices.ContainsFunc(recorder.ofKind(redlock.AcquireEnded), func(e redlock.Event) bool { return e.Handed }) {
			return true
		}
	}
	return false
}

// flushAndCatchUp flushes node 0, waits until it votes again, and returns the error of its NodeSettled event.
func (t *fixture) flushAndCatchUp(urls []string) error {
	var recorder eventRecorder
	locker := t.lockerFromURLs(urls, aclTTL, recorder.observer())
	t.mustUnlock(t.mustAcquire(locker, "lock:a"))
	t.runCommand(t.Node(0), "FLUSHALL")
	require.Eventually(t, hangTimeout, "the node has caught up", func() bool {
		time.Sleep(50 * time.Millisecond)
		t.mustUnlock(t.mustAcquire(locker, "lock:a"))
		return len(recorder.ofKind(redlock.NodeSettled)) > 0
	})
	return recorder.ofKind(redlock.NodeSettled)[0].Err
}

// Users without the permissions for queues or channels fall back to polling. They still take turns with a user that
// waits in the queue, and can wait for permits.
func TestWaitersWithoutQueuePermissionsPoll(t *testing.T) {
	runOnServers(t, 3, func(t *fixture) {
		t.newLocker(waiterTTL)
		users := []*redlock.Locker{
			t.lockerForUserWithout("listens"),
			t.lockerForUserWithout("polls", queuePermissions...),
			t.lockerForUserWithout("nochannels", "&redlock:*"),
		}
		for i := range 6 {
			held := t.mustAcquire(users[i%3], "lock:a")
			results := t.startWaiters("lock:a", users[(i+1)%3], users[(i+2)%3])
			// Only user 0 joins the queue. Its waiter adds three members: its position, its expiry and its agent.
			queued := []int{0, 3, 3}[i%3]
			require.Eventually(t, hangTimeout, "the queue has the expected size", func() bool {
				return len(t.queueMembers()) == queued
			})
			time.Sleep(100 * time.Millisecond) // Let the polling users make an attempt.
			t.assertTrue(len(t.queueMembers()) == queued, "user %d holds, and the queues have %q", i%3, t.queueMembers())
			for range 2 {
				t.mustUnlock(held)
				next := <-results
				t.assertTrue(t.mustLock(next.lock, next.err).Token() > held.Token(),
					"token %d after %d", next.lock.Token(), held.Token())
				held = next.lock
			}
			t.mustUnlock(held)
		}
		for _, locker := range users[:2] {
			t.requireWaiterGetsReleasedPermit(locker)
		}
		t.waitForNoLockKeys()
	})
}

// queueMembers returns the members of the queue for "lock:a" that a majority of the nodes has.
func (t *fixture) queueMembers() (all []string) {
	nodeCounts := map[string]int{}
	for _, n := range t.Nodes() {
		for _, member := range n.Client().ZRange(t.Context(), keyspace.Queue("lock:a"), 0, -1).Val() {
			nodeCounts[member]++
			if nodeCounts[member] == t.Len()/2+1 {
				all = append(all, member)
			}
		}
	}
	return all
}

// With a missing or wrong password, errors, events and the log report the failure without revealing the password.
func TestWrongPassword(t *testing.T) {
	const right, wrong = "correct-horse", "battery-staple"
	runOnServers(t, 3, func(t *fixture) {
		for credentials, want := range map[string]string{"": "NOAUTH", ":" + wrong + "@": "WRONGPASS", "nobody:" + wrong + "@": "WRONGPASS"} {
			var recorder eventRecorder
			var lines strings.Builder
			log := slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelDebug}))
			locker := t.lockerFromURLs(t.urlsWithCredentials(credentials), minuteTTL, recorder.observer(),
				redlock.WithLogger(log))
			_, err := locker.Lock(t.ctx(), "lock:a")
			t.requireErrorMatches(err, redlock.ErrNoQuorum, want, "password")
			t.assertTrue(len(failedNodes(err)) >= 2, "too few nodes are named in %q", err)
			message := fmt.Sprint(err, errOf(locker.Inspect(t.ctx(), "lock:a")))
			t.assertTrue(!strings.Contains(message, wrong), "the password is in %q", message)
			_ = locker.Close()
			for _, text := range []string{fmt.Sprintf("%+v", recorder.events), lines.String()} {
				t.assertTrue(strings.Contains(text, "node down") && strings.Contains(text, want),
					"the failure is not reported in %s", text)
				t.assertTrue(!strings.Contains(text, wrong), "the password is in %q", text)
			}
		}
		t.mustUnlock(t.mustTryAcquire(t.mustBootstrap(t.lockerFromURLs(t.urlsWithCredentials(":"+right+"@"), minuteTTL)), "lock:a"))
	}, redlocktest.Args("--requirepass", right))
}
