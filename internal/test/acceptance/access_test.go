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
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// leastPrivilege is all that a user needs whose names begin with "lock:".
const leastPrivilege = "~lock:* ~redlock:* &redlock:* +info +eval +evalsha +set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish +subscribe"

// waking are the rights that are asked for where somebody waits.
var waking = []string{"&redlock:*", "+zrangebyscore", "+zrem", "+publish", "+subscribe"}

// userTTL is that of the users below: what they may not do they wait for. Those who wait in turn have waitTTL.
const userTTL, waitTTL = 2 * time.Second, 4 * time.Second

// The documentation grants these rights and no others, in one place, which the README leads to.
// The line for a cluster, whose patterns begin with a hash tag, and the manifest for Kubernetes have tests of their own.
func TestRightsInDocs(t *testing.T) {
	text, err := os.ReadFile("../../../docs/servers.md")
	lines := regexp.MustCompile(`(?m)^ACL SETUSER \S+ on >\S+ (~[^{].*)$`).FindAllStringSubmatch(string(text), -1)
	if len(lines) != 1 || lines[0][1] != leastPrivilege {
		t.Errorf("docs/servers.md grants %q, want %q: %v", lines, leastPrivilege, err)
	}
	const link = "(docs/servers.md#acl-permissions)"
	if readme, err := os.ReadFile("../../../README.md"); !strings.Contains(string(readme), link) {
		t.Errorf("the README does not link to %s: %v", link, err)
	}
}

// grant makes a user with the least privilege, less some words, and returns the nodes as he sees them.
func (t *bed) grant(user string, less ...string) []string {
	rights := slices.DeleteFunc(strings.Fields(leastPrivilege), func(word string) bool { return slices.Contains(less, word) })
	t.doAll(t.Nodes(), words("ACL SETUSER "+user+" reset on >secret "+strings.Join(rights, " "))...)
	return t.urlsOf(user + ":secret@")
}

func words(command string) (list []any) {
	for word := range strings.FieldsSeq(command) {
		list = append(list, word)
	}
	return list
}

// user has such rights, and clients as go-redis makes them: these say more when they connect.
func (t *bed) user(name string, less ...string) *redlock.Locker {
	t.grant(name, less...)
	return t.lockerOf(t.clientsWith(func(o *redis.Options) { o.Username, o.Password = name, "secret" }), waitTTL)
}

func (t *bed) urlsOf(login string) (urls []string) {
	for _, n := range t.Nodes() {
		urls = append(urls, "redis://"+login+n.Addr())
	}
	return urls
}

// A user with the least privilege can do everything.
func TestLeastPrivilege(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		urls := t.grant("locker")
		t.ok(t.useEverything(urls))
		t.check(t.handsOver(urls, 10), "a lock is not handed over") // on a busy machine one may come too late
		l := t.lockerAt(urls, userTTL)
		k := t.lock(l, "lock:a")
		t.ok(k.Downgrade(t.ctx()))
		other := t.got(l.TryRLock(t.ctx(), "lock:a"))
		t.ok(k.Extend(t.ctx()))
		s, err := l.Inspect(t.ctx(), "lock:a")
		t.check(err == nil && len(s.Readers) == 2, "Inspect: %+v, %v", s, err)
		t.unlock(k, other)
		t.doAll(t.Nodes(), words("SET forbidden data EX 99")...)
		t.unlock(t.lock(l, "lock:kept", redlock.MinHold(time.Minute)))
		list, err := l.List(t.ctx(), "")
		t.check(err == nil && len(list) > 0 && list[len(list)-1].Name == "lock:kept", "List: %+v, %v", list, err)
		t.ok(l.Ready(t.ctx()))
		t.ok(l.Close()) // or it might be the one that settles the node below
		t.ok(t.catchesUp(urls))
	})
}

// He misses every single word of it, and is told what he needs.
func TestEveryRightIsNeeded(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	for _, word := range strings.Fields(leastPrivilege) {
		t.Run(word, func(t *testing.T) {
			nodeCount := 1
			if word == "+zrevrange" || word == "+evalsha" { // A node catches up from others, and an error may name several.
				nodeCount = 3
			}
			onServers(t, nodeCount, func(t *bed) {
				urls := t.grant("locker", word)
				err := t.useEverything(urls)
				switch {
				case slices.Contains(waking, word):
					t.ok(err) // where nobody waits
					t.check(!t.handsOver(urls, 3), "a lock is handed over")
				case word == "+zrevrange": // it is asked for after a restart only
					t.ok(err)
					err = t.catchesUp(urls)
					t.check(strings.Contains(fmt.Sprint(err), "could be queried for their fencing tokens"), "catching up: %v", err)
				default:
					t.fails(err, append(words(leastPrivilege)[2:], "redlock:*", redlock.ErrNoQuorum)...)
					t.check(len(blamed(err)) > nodeCount/2, "too few nodes are named in %q", err)
				}
			})
		})
	}
}

// useEverything does what one can do with a Locker on new nodes, and returns the first error. It
// begins again if a busy machine keeps a node from answering.
func (t *bed) useEverything(urls []string) (err error) {
	for range 10 {
		if err = t.useOnce(urls); !strings.Contains(fmt.Sprint(err), "no answer within the node timeout") {
			break
		}
	}
	return err
}

func (t *bed) useOnce(urls []string) error {
	const name = "lock:a"
	l, ctx := t.lockerAt(urls, userTTL), t.ctx()
	defer l.Close()
	if err := l.Bootstrap(ctx); err != nil {
		return err
	}
	k, err := l.Lock(ctx, name)
	if err != nil {
		return err
	}
	time.Sleep(5 * time.Millisecond) // so that there is something to extend
	if _, err := l.TryLock(ctx, name); !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	if err := cmp.Or(k.Extend(ctx), errOf(l.Inspect(ctx, name)), k.Unlock(ctx), l.ForceUnlock(ctx, name)); err != nil {
		return err
	}
	each(t.Nodes(), t.ahead)
	if k, err = l.TryLock(ctx, name); err != nil {
		return err
	}
	value, err := k.Detach()
	t.ok(err)
	if k, err = l.Resume(ctx, name, value); err != nil {
		return err
	}
	return k.Unlock(ctx)
}

// handsOver says whether a lock goes from its holder to who waits in one of so many tries, and not
// by polling, or with an error.
func (t *bed) handsOver(urls []string, tries int) bool {
	var w witness
	a, b := t.lockerAt(urls, userTTL, w.watch()), t.lockerAt(urls, userTTL, w.watch())
	defer a.Close()
	defer b.Close()
	for try := range tries {
		a, b = b, a // who has waited hears who waits
		k := t.lock(a, "lock:a")
		got := t.asks(b)
		time.Sleep(time.Duration(3+try) * 100 * time.Millisecond) // beside a slow node it takes longer to join the queue
		_ = k.Unlock(t.ctx())                                     // fails without what it needs, and the key expires
		if next := <-got; next.err != nil || next.k.Unlock(t.ctx()) != nil {
			return false
		}
		if slices.ContainsFunc(w.of(redlock.AcquireEnded), func(e redlock.Event) bool { return e.Handed }) {
			return true
		}
	}
	return false
}

// catchesUp wipes a node, and returns what is said when it votes again.
func (t *bed) catchesUp(urls []string) error {
	var w witness
	l := t.lockerAt(urls, userTTL, w.watch())
	t.unlock(t.lock(l, "lock:a"))
	t.do(t.Node(0), "FLUSHALL")
	t.eventually("the node is settled", func() bool {
		time.Sleep(50 * time.Millisecond)
		t.unlock(t.lock(l, "lock:a"))
		return len(w.of(redlock.NodeSettled)) > 0
	})
	return w.of(redlock.NodeSettled)[0].Err
}

// Users that may not do all that waiting takes poll, and share locks and permits with one that stands in the queues.
func TestWithoutPermission(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		t.locker(waitTTL)
		users := []*redlock.Locker{t.user("listens"), t.user("polls", waking...), t.user("deaf", "&redlock:*")}
		for i := range 6 {
			held := t.lock(users[i%3], "lock:a")
			got := t.asks(users[(i+1)%3], users[(i+2)%3])
			queued := []int{0, 3, 3}[i%3] // of the one who listens: a place, when it lapses, and its agent
			t.eventually("who may wait in the queues does", func() bool { return len(t.inQueue()) == queued })
			time.Sleep(100 * time.Millisecond) // the others have tried
			t.check(len(t.inQueue()) == queued, "user %d holds, and the queues have %q", i%3, t.inQueue())
			for range 2 {
				t.unlock(held)
				next := <-got
				t.check(t.got(next.k, next.err).Token() > held.Token(), "token %d after %d", next.k.Token(), held.Token())
				held = next.k
			}
			t.unlock(held)
		}
		for _, l := range users[:2] {
			t.waitForAPermit(l)
		}
		t.nothingLeft()
	})
}

// inQueue is what stands in the queues of a majority of the nodes.
func (t *bed) inQueue() (all []string) {
	on := map[string]int{}
	for _, n := range t.Nodes() {
		for _, who := range n.Client().ZRange(t.Context(), keyspace.Queue("lock:a"), 0, -1).Val() {
			if on[who]++; on[who] == t.Len()/2+1 {
				all = append(all, who)
			}
		}
	}
	return all
}

// No password, or a wrong one. Errors, events and the log name the node and not the password.
func TestWrongPassword(t *testing.T) {
	const right, wrong = "correct-horse", "battery-staple"
	onServers(t, 3, func(t *bed) {
		for login, want := range map[string]string{"": "NOAUTH", ":" + wrong + "@": "WRONGPASS", "nobody:" + wrong + "@": "WRONGPASS"} {
			var w witness
			var lines strings.Builder
			log := slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelDebug}))
			l := t.lockerAt(t.urlsOf(login), long, w.watch(), redlock.WithLogger(log))
			_, err := l.Lock(t.ctx(), "lock:a")
			t.fails(err, redlock.ErrNoQuorum, want, "password")
			t.check(len(blamed(err)) >= 2, "too few nodes are named in %q", err)
			told := fmt.Sprint(err, errOf(l.Inspect(t.ctx(), "lock:a")))
			t.check(!strings.Contains(told, wrong), "the password is in %q", told)
			_ = l.Close()
			for _, text := range []string{fmt.Sprintf("%+v", w.events), lines.String()} {
				t.check(strings.Contains(text, "node down") && strings.Contains(text, want), "told %s", text)
				t.check(!strings.Contains(text, wrong), "the password is in %q", text)
			}
		}
		t.unlock(t.try(t.bootstrap(t.lockerAt(t.urlsOf(":"+right+"@"), long)), "lock:a"))
	}, redlocktest.Args("--requirepass", right))
}
