package acceptance_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// leastPrivilege is all that a user needs whose names begin with "lock:". The
// test below takes away each word of it in turn.
const leastPrivilege = "~lock:* ~redlock:* &redlock:* +info +eval +evalsha +set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish +subscribe"

// waking are those that are asked for where somebody waits.
var waking = []string{"&redlock:*", "+zrangebyscore", "+zrem", "+publish", "+subscribe"}

// The documentation grants these rights and no others, in one place, which the README
// leads to. (docker/kubernetes has a test for its manifest.)
func TestRightsInDocs(t *testing.T) {
	text, err := os.ReadFile("docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^ACL SETUSER \S+ on >\S+ (.*)$`).FindAllStringSubmatch(string(text), -1)
	if len(lines) != 1 || lines[0][1] != leastPrivilege {
		t.Errorf("docs/operations.md grants %q, want %q", lines, leastPrivilege)
	}
	const link = "(docs/operations.md#a-user-with-the-least-rights)"
	if readme, err := os.ReadFile("README.md"); err != nil || !strings.Contains(string(readme), link) {
		t.Errorf("the README does not link to %s: %v", link, err)
	}
}

// lacking is a list of rights with some words deleted.
func lacking(rights string, words ...string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(rights), func(s string) bool { return slices.Contains(words, s) }), " ")
}

// grant makes a user with these rights, and the password "secret", on every node.
func grant(t *testing.T, fleet *redlocktest.Fleet, user, rights string) {
	t.Helper()
	words := []any{"ACL", "SETUSER", user, "reset", "on", ">secret"}
	for _, word := range strings.Fields(rights) {
		words = append(words, word)
	}
	for _, n := range fleet.Nodes() {
		do(t, n, words...)
	}
}

// userTTL is that of the users below: what they may not do they wait for.
const userTTL = 2 * time.Second

// A user with the least privilege can do everything, and misses every
// single one of them.
func TestLeastPrivilege(t *testing.T) {
	t.Parallel()
	fleet := servers(t, 3)
	// as is how a user sees the nodes that has these rights and no others.
	as := func(t *testing.T, user, rights string) (urls []string) {
		t.Helper()
		grant(t, fleet, user, rights)
		for _, u := range fleet.URLs() {
			urls = append(urls, strings.Replace(u, "redis://", "redis://"+user+":secret@", 1))
		}
		return urls
	}
	// forget makes the nodes new: scripts that others have loaded are no excuse.
	forget := func() {
		for _, n := range fleet.Nodes() {
			do(t, n, "SCRIPT", "FLUSH")
			do(t, n, "FLUSHALL")
		}
	}

	for _, word := range strings.Fields(leastPrivilege) {
		if slices.Contains(waking, word) {
			continue
		}
		forget()
		urls := as(t, "locker", lacking(leastPrivilege, word))
		err := answered(func() error { return useEverything(t, fleet, urls, "lock:a") })
		if word == "+zrevrange" { // it is asked for after a restart only
			if err == nil {
				err = catchesUp(t, fleet, urls)
			}
			says(t, "catching up without +zrevrange", err, "could be asked for their tokens")
			continue
		}
		wantErr(t, "without "+word, err, redlock.ErrNoQuorum)
		says(t, "without "+word, err, append(strings.Fields(leastPrivilege)[2:], "redlock:*")...) // tells what is needed
		if named := blamed(err); len(named) < 2 {
			t.Errorf("nodes named: %v in %q", named, err)
		}
	}

	forget()
	urls := as(t, "locker", leastPrivilege)
	err := answered(func() error { return useEverything(t, fleet, urls, "lock:a") })
	if err == nil {
		err = catchesUp(t, fleet, urls)
	}
	if err != nil {
		t.Fatalf("with all of %q: %v", leastPrivilege, err)
	}
	if !handsOver(t, urls, "lock:a", 10) { // on a busy machine one may come too late
		t.Fatalf("with all of %q: a lock is not handed over", leastPrivilege)
	}
	sharing(t, urls)
	// Clients as go-redis makes them say more when they connect.
	clients := clientsWith(t, fleet, func(o *redis.Options) { o.Username, o.Password = "locker", "secret" })
	unlock(t, lock(t, newLockerOf(t, clients, userTTL), "lock:a"))

	for i, word := range waking {
		t.Run("without "+word, func(t *testing.T) {
			t.Parallel()
			urls := as(t, fmt.Sprintf("waiter%d", i), lacking(leastPrivilege, word))
			if err := answered(func() error { return useEverything(t, fleet, urls, "lock:"+word) }); err != nil {
				t.Errorf("where nobody waits: %v", err)
			}
			if handsOver(t, urls, "lock:"+word, 3) {
				t.Error("a lock is handed over")
			}
		})
	}
}

// answered calls f again while a busy machine keeps a node from answering.
func answered(f func() error) error {
	for range 10 {
		if err := f(); err == nil || !strings.Contains(err.Error(), "no answer within the node timeout") {
			return err
		}
	}
	return f()
}

// useEverything does what one can do with a Locker, and returns the first error.
func useEverything(t *testing.T, fleet *redlocktest.Fleet, urls []string, name string) error {
	t.Helper()
	l := openLockerAt(t, urls, userTTL)
	defer l.Close()
	ctx := within(t, guard)
	if err := l.Bootstrap(ctx); err != nil {
		return err
	}
	k, err := l.Lock(ctx, name)
	if err != nil {
		return err
	}
	time.Sleep(5 * time.Millisecond) // so that there is something to extend
	if err := k.Extend(ctx); err != nil {
		return err
	}
	if _, err := l.TryLock(ctx, name); !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	if _, err := l.Inspect(ctx, name); err != nil {
		return err
	}
	if err := k.Unlock(ctx); err != nil {
		return err
	}
	if err := l.ForceUnlock(ctx, name); err != nil {
		return err
	}
	// Counters that are ahead of this client.
	for _, n := range fleet.Nodes() {
		aheadOf(t, n)
	}
	if k, err = l.TryLock(ctx, name); err != nil {
		return err
	}
	value, err := k.Detach()
	if err != nil {
		return err
	}
	if k, err = l.Resume(ctx, name, value); err != nil {
		return err
	}
	return k.Unlock(ctx)
}

// sharing does what one can do with a shared lock.
func sharing(t *testing.T, urls []string) {
	t.Helper()
	l := openLockerAt(t, urls, userTTL)
	defer l.Close()
	k := lock(t, l, "lock:a")
	if err := k.Downgrade(within(t, guard)); err != nil {
		t.Fatalf("Downgrade: %v", err)
	}
	other := tryRLock(t, l)
	if err := k.Extend(within(t, guard)); err != nil {
		t.Fatalf("Extend: %v", err)
	}
	if s, err := l.Inspect(within(t, guard), "lock:a"); err != nil || len(s.Readers) != 2 {
		t.Fatalf("Inspect: %+v, %v", s, err)
	}
	unlock(t, k)
	unlock(t, other)
}

// handsOver says whether a lock goes from its holder to who waits in one of so
// many tries, and not by polling, or with an error.
func handsOver(t *testing.T, urls []string, name string, tries int) bool {
	t.Helper()
	var handed atomic.Bool
	observe := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.AcquireEnded && e.Handed {
			handed.Store(true)
		}
	})
	a := openLockerAt(t, urls, userTTL, observe)
	b := openLockerAt(t, urls, userTTL, observe)
	defer a.Close()
	defer b.Close()
	for try := range tries {
		a, b = b, a // who has waited hears who waits
		k := lock(t, a, name)
		done := make(chan error, 1)
		go func() {
			next, err := b.Lock(within(t, guard), name)
			if err == nil {
				err = next.Unlock(within(t, guard))
			}
			done <- err
		}()
		// Beside a slow node it takes longer to join the queue.
		time.Sleep(time.Duration(3+try) * 100 * time.Millisecond)
		_ = k.Unlock(within(t, guard)) // fails without what it needs, and the key expires
		if err := <-done; err != nil {
			return false
		}
		if handed.Load() {
			return true
		}
	}
	return false
}

// catchesUp wipes a node, and returns what is said when it votes again.
func catchesUp(t *testing.T, fleet *redlocktest.Fleet, urls []string) error {
	t.Helper()
	settled := make(chan error, 10)
	observe := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.NodeSettled {
			settled <- e.Err
		}
	})
	l := openLockerAt(t, urls, userTTL, observe)
	defer l.Close()
	unlock(t, lock(t, l, "lock:a"))
	do(t, fleet.Node(0), "FLUSHALL")
	for end := time.Now().Add(guard); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		unlock(t, lock(t, l, "lock:a"))
		select {
		case err := <-settled:
			return err
		default:
		}
	}
	t.Fatal("never settled")
	return nil
}

// No password, or a wrong one. The error names the node and not the
// password.
func TestWrongPassword(t *testing.T) {
	t.Parallel()
	const right, wrong = "correct-horse", "battery-staple"
	fleet := servers(t, 3, redlocktest.Args("--requirepass", right))
	with := func(credentials string) (urls []string) {
		for _, u := range fleet.URLs() {
			urls = append(urls, strings.Replace(u, "redis://", "redis://"+credentials, 1))
		}
		return urls
	}
	for credentials, want := range map[string]string{"": "NOAUTH", ":" + wrong + "@": "WRONGPASS", "nobody:" + wrong + "@": "WRONGPASS"} {
		var mu sync.Mutex
		var events, lines bytes.Buffer
		log := slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelDebug}))
		observe := func(ctx context.Context, e redlock.Event) {
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprintf(&events, "%+v\n", e)
		}
		l := openLockerAt(t, with(credentials), long, redlock.WithObserver(observe), redlock.WithLogger(log))
		_, err := l.Lock(within(t, guard), "lock:a")
		wantErr(t, credentials, err, redlock.ErrNoQuorum)
		says(t, credentials, err, want, "password")
		named := blamed(err)
		if len(named) < 2 {
			t.Errorf("nodes named: %v in %q", named, err)
		}
		if strings.Contains(err.Error(), wrong) {
			t.Errorf("the password is in %q", err)
		}
		_, err = l.Inspect(within(t, guard), "lock:a")
		if strings.Contains(err.Error(), wrong) {
			t.Errorf("the password is in %q", err)
		}
		_ = l.Close()
		for _, text := range []string{events.String(), lines.String()} {
			if strings.Contains(text, wrong) || !strings.Contains(text, "node down") || !strings.Contains(text, want) {
				t.Errorf("%s: told %s", credentials, text)
			}
		}
	}
	l := bootstrap(t, openLockerAt(t, with(":"+right+"@"), long))
	unlock(t, tryLock(t, l, "lock:a"))
}

// A server that cannot vote, as a replica, stops a program that starts only if too few others
// are left. It votes again when it is mended.
func TestOddNodes(t *testing.T) {
	t.Parallel()
	fleet := servers(t, 3)
	evicts, replica := fleet.Node(1), fleet.Node(2)
	newLocker(t, fleet, long)
	do(t, evicts, "CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru")
	down := make(chan redlock.Event, 100)
	l := openLockerAt(t, fleet.URLs(), long, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.NodeDown {
			down <- e
		}
	}))
	unlock(t, tryLock(t, l, "lock:a"))
	e := <-down
	wantErr(t, "NodeDown", e.Err, redlock.ErrConfig)
	says(t, "NodeDown", e.Err, "evicts")

	host, port, _ := strings.Cut(fleet.Node(0).Addr(), ":")
	do(t, replica, "REPLICAOF", host, port)
	_, err := redlock.New(fleet.Clients())
	wantErr(t, "New", err, redlock.ErrConfig)
	says(t, "New", err, "replica", replica.Addr(), "evicts", evicts.Addr())
	_, err = redlock.Open(fleet.URLs())
	wantErr(t, "Open", err, redlock.ErrConfig)

	do(t, evicts, "CONFIG", "SET", "maxmemory-policy", "noeviction")
	eventually(t, "the mended node votes", func() bool {
		k, err := l.TryLock(within(t, guard), "lock:a")
		return err == nil && k.Unlock(within(t, guard)) == nil
	})
}

// Nodes that are none: the error names them.
func TestWrongAddress(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 2)
	plain := strings.Replace(fleet.Node(0).URL(), "redis://", "rediss://", 1)
	nobody := fleet.Node(1)
	nobody.Kill()
	for _, url := range []string{plain, "redis://no-such-host.invalid:6379", nobody.URL()} {
		l := openLockerAt(t, []string{url}, long)
		_, err := l.TryLock(within(t, guard), "lock:a")
		wantErr(t, url, err, redlock.ErrNoQuorum)
		says(t, url, err, "node "+url[strings.LastIndex(url, "/")+1:]+": ")
		_ = l.Close()
	}
	nothingLeft(t, fleet)
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}
