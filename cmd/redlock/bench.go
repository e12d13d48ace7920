package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/load"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

type benchCmd struct {
	fleetFlags
	ttlFlags
	outFlags
	Each time.Duration `default:"2s" help:"How long each row is measured (default: ${default})."`
}

// benchmark is what was measured.
type benchmark struct {
	Nodes []roundTrip `json:"nodes"`
	Rows  []measure   `json:"rows"`
	// Unconfirmed are releases that too few nodes confirmed in time.
	Unconfirmed int `json:"unconfirmed_releases,omitempty"`

	embedded bool
}

type roundTrip struct {
	Node string `json:"node"`
	RTT  millis `json:"rtt_ms"` // of a command that does nothing, median
	err  error
}

// measure is a row: how many acquisitions, and how long each took, from the call
// to the lock. For a hand-over that is from the call of Unlock.
type measure struct {
	What      string  `json:"what"`
	PerSecond float64 `json:"per_second"`
	P50       millis  `json:"p50_ms"`
	P99       millis  `json:"p99_ms"`
	Max       millis  `json:"max_ms"`
}

func (c *benchCmd) run(a app) int {
	ctx, stop := interruptible()
	defer stop()
	if c.Each <= 0 {
		return a.refuse(exitUsage, "redlock: --each must be above 0")
	}
	m := meter{benchCmd: c, benchmark: benchmark{embedded: len(c.Nodes) == 0}, progress: when(attended(a.stderr), a.stderr, io.Discard)}
	if m.benchmark.embedded {
		fleet, err := redlocktest.Start(nodes)
		if err != nil {
			return a.fail(err)
		}
		defer fleet.Close()
		c.Nodes = fleet.URLs()
	}
	err := m.measure(ctx, a.stderr)
	fmt.Fprint(m.progress, overLast)
	if err == nil || len(m.benchmark.Rows) > 0 && !a.wantsJSON(c.outFlags) { // what was measured before it failed is worth a look
		a.show(c.outFlags, &m.benchmark)
	}
	switch {
	case ctx.Err() != nil:
		return a.refuse(exitNothing, "redlock: interrupted")
	case err != nil:
		return a.fail(err)
	}
	return exitOK
}

func (b *benchmark) print(p *page) {
	var trips, rows [][]any
	for i, n := range b.Nodes {
		var rtt any = "no answer"
		if n.RTT >= 0 {
			rtt = msText(n.RTT)
		} else if errors.As(n.err, new(node.ServerError)) { // as with a wrong password
			rtt = n.err
		}
		trips = append(trips, []any{dim.of("%d", i+1), n.Node, rtt})
	}
	for _, m := range b.Rows {
		rows = append(rows, []any{m.What, int(m.PerSecond), msText(m.P50), msText(m.P99), msText(m.Max)})
	}
	p.table([]string{"", "NODE", "ROUND TRIP"}, trips)
	p.print()
	p.table([]string{"", "PER SECOND", "P50", "P99", "MAX"}, rows)
	if b.Unconfirmed > 0 {
		p.note(some(b.Unconfirmed, "release") + " not confirmed in time by a majority of the nodes: " +
			"these or this machine have more to do than they can.")
	}
	if b.embedded {
		p.note("These are embedded nodes in this process: give --nodes to measure masters of yours.")
	}
}

// msText is a time in milliseconds, to three digits.
func msText(d millis) string {
	ms := float64(d) / float64(time.Millisecond)
	return fmt.Sprintf(when(ms >= 100, "%.0f ms", "%.3g ms"), ms)
}

const overLast = "\r\x1b[K" // a line takes the place of the one before

// meter makes the measurements.
type meter struct {
	*benchCmd
	benchmark   benchmark
	progress    io.Writer
	unconfirmed atomic.Int64
}

// measure makes all rows, or those before an error. It says on out what it waits for.
func (m *meter) measure(ctx context.Context, out io.Writer) (err error) {
	lockers := make([]*redlock.Locker, 8)
	for i := range lockers {
		if lockers[i], err = m.open(m.options()...); err != nil {
			return err
		}
		defer lockers[i].Close()
	}
	b, prefix := &m.benchmark, "redlock-bench:"+rand.Text()+":"
	if b.embedded {
		err = lockers[0].Bootstrap(ctx)
	} else {
		err = awaitQuarantine(ctx, lockers[0], len(m.Nodes), prefix, out)
	}
	if err != nil {
		return err
	}
	if _, err := m.take(ctx, lockers[0], prefix+"first", 0, redlock.Wait(5*time.Second)); err != nil {
		return err
	}
	var clients []*redis.Client
	for i := range m.Nodes {
		client, err := m.client(i, brisk)
		if err != nil {
			return err
		}
		defer client.Close()
		clients, b.Nodes = append(clients, client), append(b.Nodes, trip(ctx, client))
	}
	return m.rows(ctx, lockers, clients[0], prefix)
}

// rows measures one after the other, up to the first error.
func (m *meter) rows(ctx context.Context, lockers []*redlock.Locker, first *redis.Client, prefix string) (err error) {
	b := &m.benchmark
	row := func(what string, sample func() (load.Sample, error)) {
		if err != nil {
			return
		}
		fmt.Fprintf(m.progress, overLast+"%d of 8: %s …", len(b.Rows)+1, what)
		s, failed := sample()
		if err = cmp.Or(failed, ctx.Err()); err == nil {
			b.Rows = append(b.Rows, measure{what, math.Round(s.PerSecond()),
				millis(s.Quantile(0.5)), millis(s.Quantile(0.99)), millis(s.Quantile(1))})
			b.Unconfirmed = int(m.unconfirmed.Load())
		}
	}
	add := func(what string, n int, do func(i int) (time.Duration, error)) {
		row(fmt.Sprintf(what, n), func() (load.Sample, error) { return load.Run(n, m.Each, do) })
	}
	add("the first node alone, %d at once", 1, func(int) (time.Duration, error) { return m.alone(ctx, first, m.Prefix+prefix+"alone") })
	for _, n := range []int{1, 8, 64} {
		add("a name each, %d at once", n, func(i int) (time.Duration, error) { return m.take(ctx, lockers[0], prefix+strconv.Itoa(i), 0) })
	}
	for _, n := range []int{2, 8, 32} {
		add("one name, %d want it, held for 1 ms", n, func(i int) (time.Duration, error) {
			return m.take(ctx, lockers[i%len(lockers)], prefix+"one", time.Millisecond)
		})
	}
	var two [2]load.Lock
	for i := range two {
		two[i] = func(ctx context.Context) (func(context.Context) error, error) {
			k, err := lockers[i].Lock(ctx, prefix+"two")
			return func(ctx context.Context) error { return m.release(ctx, k) }, err
		}
	}
	standing := func() time.Duration { return 2 * time.Millisecond } // until the other is in the queue
	row("from one holder to the next", func() (load.Sample, error) { return load.HandOver(ctx, two, m.Each, standing) })
	return err
}

// take holds a lock for a time, and says how long it took to get it.
func (m *meter) take(ctx context.Context, l *redlock.Locker, name string, hold time.Duration,
	opts ...redlock.LockOption) (time.Duration, error) {
	began := time.Now()
	k, err := l.Lock(ctx, name, opts...)
	took := time.Since(began)
	if err == nil {
		time.Sleep(hold)
		err = m.release(ctx, k)
	}
	return took, err
}

// release counts those that are not confirmed: they go on, and spoil no row.
func (m *meter) release(ctx context.Context, k *redlock.Lock) error {
	err := k.Unlock(ctx)
	if errors.Is(err, redlock.ErrNoQuorum) && ctx.Err() == nil {
		m.unconfirmed.Add(1)
		return nil
	}
	return err
}

var releaseAlone = redis.NewScript(`if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`)

// alone is take for a lock on one node only, as many begin with.
func (m *meter) alone(ctx context.Context, client *redis.Client, key string) (time.Duration, error) {
	began, value := time.Now(), rand.Text()
	err := client.SetArgs(ctx, key, value, redis.SetArgs{Mode: "NX", TTL: m.TTL}).Err()
	took := time.Since(began)
	if err == nil {
		err = releaseAlone.Run(ctx, client, []string{key}, value).Err()
	}
	return took, err
}

// trip is the round trip to a node; negative if it does not answer.
func trip(ctx context.Context, client *redis.Client) roundTrip {
	r := roundTrip{Node: client.Options().Addr}
	var all load.Sample
	for range 21 {
		began := time.Now()
		if r.err = client.Time(ctx).Err(); r.err == nil { // no PING: the user may lack that right
			all.Took = append(all.Took, time.Since(began))
		}
	}
	slices.Sort(all.Took)
	r.RTT = when(all.Took == nil, -1, millis(all.Quantile(0.5)))
	return r
}
