package docker

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// guard is by when everything must have happened. It is there for hangs.
const guard = 30 * time.Second

// silence is how long nothing must come for it to count as silence.
const silence = 300 * time.Millisecond

// quiet keeps what go-redis has to say about dead nodes out of the output.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	redis.SetLogger(quiet{})
	_ = flag.Set("test.parallel", "6") // unless the command line says otherwise: tests mostly wait for the daemon
	os.Exit(m.Run())
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// must names where it failed by the caller's line.
func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(guard); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never happened: %s", what)
		}
	}
}

// client makes one that bears no grudge after a refused connection.
func client(t *testing.T, n *Node) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{
		Addr: n.Addr(), ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1, DialTimeout: guard,
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// answers says whether a node answers a client that connects anew.
func answers(t *testing.T, n *Node, d time.Duration) bool {
	t.Helper()
	return client(t, n).Ping(within(t, d)).Err() == nil
}

func get(t *testing.T, n *Node, key string) string {
	t.Helper()
	v, err := client(t, n).Get(within(t, guard), key).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		t.Fatalf("GET %s at %s: %v", key, n.Addr(), err)
	}
	return v
}

func set(t *testing.T, n *Node, key, value string) {
	t.Helper()
	must(t, client(t, n).Set(within(t, guard), key, value, 0).Err())
}

// runID is new after each start of a server.
func runID(t *testing.T, n *Node) string {
	t.Helper()
	info, err := client(t, n).Info(within(t, guard), "server").Result()
	must(t, err)
	_, id, _ := strings.Cut(info, "run_id:")
	id, _, _ = strings.Cut(id, "\r\n")
	return id
}

// wire is a connection without a client's help.
type wire struct {
	net.Conn
	in *bufio.Reader
}

func dial(t *testing.T, n *Node) wire {
	t.Helper()
	conn, err := net.DialTimeout("tcp", n.Addr(), guard)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	w := wire{conn, bufio.NewReader(conn)}
	if said := w.ask("PING", guard); said != "+PONG" {
		t.Fatalf("PING: %s", said)
	}
	return w
}

// ask sends a command and tells the reply: "silence" if none comes in time,
// "broken" if the connection does.
func (w wire) ask(command string, wait time.Duration) string {
	if _, err := fmt.Fprintf(w, "%s\r\n", command); err != nil {
		return "broken"
	}
	return w.reply(wait)
}

func (w wire) reply(wait time.Duration) string {
	_ = w.SetReadDeadline(time.Now().Add(wait))
	line, err := w.in.ReadString('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silence"
	case err != nil:
		return "broken"
	}
	return strings.TrimSpace(line)
}

const ttl = 2 * time.Second

// locker is what a user would have on this fleet, with a short TTL.
func locker(t *testing.T, f *Fleet) *redlock.Locker {
	t.Helper()
	l, err := redlock.Open(f.URLs(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(450*time.Millisecond))
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	for err = l.Bootstrap(within(t, guard)); errors.Is(err, redlock.ErrNoQuorum); err = l.Bootstrap(within(t, guard)) {
		time.Sleep(50 * time.Millisecond) // a busy machine may keep a node from answering
	}
	must(t, err)
	return l
}

// acquires locks and unlocks.
func acquires(t *testing.T, l *redlock.Locker, when string) {
	t.Helper()
	k, err := l.Lock(within(t, guard), "docker:"+when)
	if err != nil {
		t.Fatalf("Lock %s: %v", when, err)
	}
	if err := k.Unlock(within(t, guard)); err != nil {
		t.Fatalf("Unlock %s: %v", when, err)
	}
}

// everyNodeVotes waits until a lock is held on all nodes of the fleet.
func everyNodeVotes(t *testing.T, f *Fleet, l *redlock.Locker) {
	t.Helper()
	eventually(t, "all nodes vote", func() bool {
		k, err := l.Lock(within(t, guard), "docker:all")
		must(t, err)
		defer func() { _ = k.Unlock(within(t, guard)) }()
		end := time.Now().Add(ttl / 4) // a win does not wait for the slowest
		for have := 0; time.Now().Before(end); have = 0 {
			for _, n := range f.nodes {
				if get(t, n, k.Name()) == k.Value() {
					have++
				}
			}
			if have == f.Len() {
				return true
			}
		}
		return false
	})
}
