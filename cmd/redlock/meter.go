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
	"github.com/quorumlock/redlock/redlock"
)

const overLast = "\r\x1b[K" // a line takes the place of the one before

// meter makes the measurements.
type meter struct {
	*benchCmd
	benchmark   benchmark
	progress    io.Writer
	unconfirmed atomic.Int64
}

// row is a line of the table, and how it is measured.
type row struct {
	what   string
	sample func() (load.Sample, error)
}

// measure makes all rows, or those before an error.
func (m *meter) measure(ctx context.Context) (err error) {
	lockers := make([]*redlock.Locker, 8)
	for i := range lockers {
		if lockers[i], err = m.open(m.options()...); err != nil {
			return err
		}
		defer lockers[i].Close()
	}
	b, prefix := &m.benchmark, "redlock-bench:"+rand.Text()+":"
	if b.embedded {
		if err := lockers[0].Bootstrap(ctx); err != nil {
			return err
		}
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
	rows := m.rows(ctx, lockers, clients[0], prefix)
	for i, row := range rows {
		fmt.Fprintf(m.progress, overLast+"%d of %d: %s …", i+1, len(rows), row.what)
		s, err := row.sample()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		b.Rows = append(b.Rows, measure{row.what, math.Round(s.PerSecond()),
			millis(s.Quantile(0.5)), millis(s.Quantile(0.99)), millis(s.Quantile(1))})
		b.Unconfirmed = int(m.unconfirmed.Load())
	}
	return nil
}

func (m *meter) rows(ctx context.Context, lockers []*redlock.Locker, first *redis.Client, prefix string) (rows []row) {
	add := func(what string, n int, do func(i int) (time.Duration, error)) {
		rows = append(rows, row{fmt.Sprintf(what, n), func() (load.Sample, error) { return load.Run(n, m.Each, do) }})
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
	return append(rows, row{"from one holder to the next", func() (load.Sample, error) { return load.HandOver(ctx, two, m.Each, standing) }})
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
	r := roundTrip{Node: client.Options().Addr, RTT: -1}
	var all []time.Duration
	for range 21 {
		began := time.Now()
		if r.err = client.Time(ctx).Err(); r.err == nil { // no PING: the user may lack that right
			all = append(all, time.Since(began))
		}
	}
	if len(all) > 0 {
		slices.Sort(all)
		r.RTT = millis(all[len(all)/2])
	}
	return r
}
