package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // The tests make many small fleets, which are garbage soon.
	logging.Disable()       // go-redis would log a line for each connection, and bury a failure.
	m.Run()
}

// A test says where it plays, and gets a Locker there:
//
//	modelled(5).play(t, func(c *client) {    five masters in Go, which send no messages: times are exact
//	scripted(3).play(t, func(c *client) {    three embedded servers with the real scripts, for waiters and readers
//
// Node i is i+1 ms away, the name is "x", and the clock moves only when all goroutines wait. This file has
// the fleet and the checks, harness_client_test.go what a Locker does, harness_link_test.go the network,
// harness_events_test.go what is checked in every test.

const (
	ms  = time.Millisecond
	sec = time.Second
	// The defaults, and what follows from them.
	ttl         = 10 * sec
	valid       = ttl - 102*ms // less 1 % and 2 ms
	third       = 3300 * ms    // between two renewals, on the grid of 50 ms
	heartbeat   = sec          // between two looks of a waiter
	nodeTimeout = 250 * ms

	stranger = "somebody-else"
)

var (
	background        = context.Background()
	canceled, expired = context.Canceled, context.DeadlineExceeded
	errOwn            = errors.New("the caller's own reason")
)

// setup is the nodes of a test, and the options of its first Locker.
type setup struct {
	n       int
	opts    []redlock.Option
	scripts bool
	blank   bool // no Bootstrap
}

func modelled(n int, opts ...redlock.Option) setup { return setup{n: n, opts: opts} }
func scripted(n int, opts ...redlock.Option) setup { return setup{n: n, opts: opts, scripts: true} }

// play runs f in a bubble. All goroutines must have ended when f has returned and the Lockers are closed.
func (s setup) play(t *testing.T, f func(c *client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		watchdog := time.AfterFunc(4*time.Hour, func() { panic(t.Name() + ": runs for ever") })
		t.Cleanup(func() { watchdog.Stop() })
		nodes := &fleet{T: t}
		t.Cleanup(nodes.auditClosed) // This runs after the clean-ups that close the Lockers.
		f(s.populate(nodes))
	})
}

// run is play as a subtest.
func (s setup) run(t *testing.T, name string, f func(c *client)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { s.play(t, f) })
}

// rows and each play f for every row or value, on nodes of its own.
func rows[T any](t *testing.T, s setup, table map[string]T, f func(c *client, row T)) {
	t.Helper()
	for name, row := range table {
		s.run(t, name, func(c *client) { f(c, row) })
	}
}

func each[T any](t *testing.T, s setup, values []T, f func(c *client, value T)) {
	t.Helper()
	for _, value := range values {
		s.run(t, fmt.Sprint(value), func(c *client) { f(c, value) })
	}
}

// steps returns n moments, a step apart. Each is 1 ns late, so that no answer comes at the same time.
func steps(n int, step time.Duration) (moments []time.Duration) {
	for i := range n {
		moments = append(moments, time.Duration(i)*step+1)
	}
	return moments
}

// fleet is the nodes of a test, with its checks and a stopwatch. Where a method takes the numbers of
// nodes, nil stands for all.
type fleet struct {
	*testing.T
	servers  []server
	masters  []*master          // if modelled
	embedded *redlocktest.Fleet // if scripted
	clients  []*client
	began    time.Time
	audit    eventAudit

	mu   sync.Mutex
	kept []*redlock.Lock // so that the garbage collector ends none of them
}

func (s setup) build(t *testing.T) *client { return s.populate(&fleet{T: t}) }

// populate gives an empty fleet its nodes and its first Locker.
func (s setup) populate(f *fleet) *client {
	if s.scripts {
		f.embed(s)
	}
	for i := len(f.servers); i < s.n; i++ {
		m := newMaster(i)
		m.vouch()
		f.masters, f.servers = append(f.masters, m), append(f.servers, m)
	}
	defer f.start()
	return f.client(s.opts...)
}

func (f *fleet) embed(s setup) {
	f.embedded = redlocktest.New(f.T, s.n, redlocktest.Piped())
	if !s.blank {
		operator := f.plain()
		f.ok(operator.Bootstrap(background))
		f.ok(operator.Close())
	}
	for i, n := range f.embedded.Nodes() {
		n.Delay(time.Duration(i+1) * ms)
		f.servers = append(f.servers, embedded{n})
	}
}

func (f *fleet) majority() int { return quorum.Majority(len(f.servers)) }

// pick returns these elements.
func pick[T any](all []T, which []int) (picked []T) {
	if which == nil {
		return all
	}
	for _, i := range which {
		picked = append(picked, all[i])
	}
	return picked
}

// seize gives x to a stranger on these nodes, for ever if d is 0.
func (f *fleet) seize(d time.Duration, on ...int) {
	for _, s := range pick(f.servers, on) {
		s.put("x", stranger, d)
	}
}

// del deletes a key, and tells nobody.
func (f *fleet) del(key string, on ...int) {
	for _, s := range pick(f.servers, on) {
		s.del(key)
	}
}

// have returns the nodes on which x has this value.
func (f *fleet) have(value string) (on []int) {
	for i, s := range f.servers {
		if got, _ := s.get("x"); got == value {
			on = append(on, i)
		}
	}
	return on
}

// expiry is when x expires on a node, on the stopwatch.
func (f *fleet) expiry(i int) time.Duration {
	_, left := f.servers[i].get("x")
	return f.elapsed() + left
}

// left lists the keys and queues on all nodes, but for those of the stranger.
func (f *fleet) left() (found []string) {
	for i, s := range f.servers {
		for _, key := range s.keys() {
			// The notes and tombstones of long locks outlast them by design, and block no name.
			isRecord := key == "redlock:ttls" || key == "redlock:tombstones"
			if value, _ := s.get(key); value != stranger && !isRecord && !f.onlyExpectsRepair(i, key) {
				found = append(found, fmt.Sprintf("node %d: %s=%s", i, key, value))
			}
		}
	}
	return found
}

// onlyExpectsRepair reports whether a key on node i is a queue with nothing but the member of a repair, which lapses after
// half a second. A lock leaves that if it is released before its repair is repeated.
func (f *fleet) onlyExpectsRepair(i int, key string) bool {
	if f.embedded == nil {
		return false
	}
	members := f.embedded.Node(i).Client().ZRange(background, key, 0, -1).Val()
	return slices.Equal(members, []string{"@repair"})
}

// The stopwatch runs from the beginning of the test, or from start.
func (f *fleet) start()                 { f.began = time.Now() }
func (f *fleet) elapsed() time.Duration { return time.Since(f.began) }

// at waits for a time on the stopwatch, and for all that happens then.
func (f *fleet) at(d time.Duration) {
	time.Sleep(d - f.elapsed())
	synctest.Wait()
}

// ending is a context that expires after d. cancelled is one that is cancelled then. The cause is errOwn.
func (f *fleet) ending(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeoutCause(background, d, errOwn)
	f.Cleanup(cancel)
	return ctx
}

func cancelled(d time.Duration) context.Context {
	ctx, cancel := context.WithCancelCause(background)
	later(d, func() { cancel(errOwn) })
	return ctx
}

func (f *fleet) that(holds bool, format string, args ...any) {
	f.Helper()
	if !holds {
		f.Errorf(format, args...)
	}
}

// same compares as text, so "[0 1]" stands for a list, and 0 for any kind of number.
func (f *fleet) same(what string, got, want any) {
	f.Helper()
	f.that(fmt.Sprint(got) == fmt.Sprint(want), "%s: %v, want %v", what, got, want)
}

// took and within check the stopwatch, and until checks a lock against it.
func (f *fleet) took(d time.Duration) {
	f.Helper()
	f.within(d, d)
}

func (f *fleet) within(least, most time.Duration) {
	f.Helper()
	f.that(least <= f.elapsed() && f.elapsed() <= most, "took %v, want %v to %v", f.elapsed(), least, most)
}

func (f *fleet) until(k *redlock.Lock, d time.Duration) {
	f.Helper()
	f.same("Until", k.Until().Sub(f.began), d)
}

// rises fails unless each lock has a greater token than the one before.
func (f *fleet) rises(locks ...*redlock.Lock) {
	f.Helper()
	for i, k := range locks[1:] {
		f.that(k.Token() > locks[i].Token(), "token %d after %d", k.Token(), locks[i].Token())
	}
}

var kindNames = map[error]string{
	redlock.ErrHeld: "ErrHeld", redlock.ErrNoQuorum: "ErrNoQuorum", redlock.ErrLost: "ErrLost", redlock.ErrReleased: "ErrReleased", redlock.ErrNotHeld: "ErrNotHeld",
	redlock.ErrClosed: "ErrClosed", redlock.ErrDuplicateNode: "ErrDuplicateNode", redlock.ErrConfig: "ErrConfig", canceled: "Canceled", expired: "DeadlineExceeded",
}

// kindsOf returns the errors of this package and of contexts that err matches.
func kindsOf(err error) []error {
	all := slices.SortedFunc(maps.Keys(kindNames), func(a, b error) int { return cmp.Compare(kindNames[a], kindNames[b]) })
	return slices.DeleteFunc(all, func(kind error) bool { return !errors.Is(err, kind) })
}

// is fails unless err matches all of these errors, and no other kind. With none, it must be nil.
func (f *fleet) is(err error, want ...error) {
	f.Helper()
	missing := slices.ContainsFunc(want, func(e error) bool { return !errors.Is(err, e) })
	extra := slices.ContainsFunc(kindsOf(err), func(e error) bool { return !slices.Contains(want, e) })
	f.that(!missing && !extra && (err == nil) == (len(want) == 0), "error %v, want %q", err, want)
}

func (f *fleet) ok(err error) {
	f.Helper()
	f.is(err)
}

// errOf is the error of a call with two results.
func errOf[T any](_ T, err error) error { return err }

func (f *fleet) must(k *redlock.Lock, err error) *redlock.Lock {
	f.Helper()
	if err != nil || k == nil {
		f.Fatalf("lock %v, error %v", k, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.kept = append(f.kept, k)
	return k
}

// ended fails unless the lock and its Context have ended for this cause.
func (f *fleet) ended(k *redlock.Lock, cause error) {
	f.Helper()
	if cause == redlock.ErrClosed {
		f.is(k.Err(), redlock.ErrReleased, redlock.ErrClosed)
	} else {
		f.that(k.Err() == cause, "Err is %v, want %v itself", k.Err(), cause) // programs compare it
	}
	f.is(k.Context().Err(), canceled)
	f.is(context.Cause(k.Context()), cause)
}

// says fails unless the text of err has all these words.
func (f *fleet) says(err error, words ...string) {
	f.Helper()
	for _, word := range words {
		f.that(err != nil && strings.Contains(err.Error(), word), "%q does not say %q", err, word)
	}
}

// blamed returns the nodes that an error names, in its order.
func blamed(err error) (nodes []int) {
	switch e := err.(type) {
	case *redlock.NodeError:
		return []int{int(e.Node[len("node")] - '1')}
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			nodes = append(nodes, blamed(inner)...)
		}
	}
	return nodes
}

func (f *fleet) blames(err error, nodes ...int) {
	f.Helper()
	f.that(slices.Equal(blamed(err), nodes), "%q does not name exactly the nodes %v", err, nodes)
}

// empty fails if a key or a queue is left now.
func (f *fleet) empty() {
	f.Helper()
	left := f.left()
	f.that(left == nil, "left behind: %v", left)
}

// clean mends the network, and waits for what is under way, which ends long before any TTL. Then nothing
// may be left: not on the nodes, and not in the Lockers.
func (f *fleet) clean() {
	f.Helper()
	for _, c := range f.clients {
		c.set(well)
	}
	if f.embedded == nil {
		time.Sleep(700 * ms) // for releases that are repeated
	}
	time.Sleep(300 * ms)
	f.empty()
	for _, c := range f.clients {
		c.idle()
	}
}

func (f *fleet) unlock(locks ...*redlock.Lock) {
	f.Helper()
	for _, k := range locks {
		f.ok(k.Unlock(background))
	}
}

// done is unlock and clean.
func (f *fleet) done(locks ...*redlock.Lock) {
	f.Helper()
	f.unlock(locks...)
	f.clean()
}
