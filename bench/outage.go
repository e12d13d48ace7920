package main

import (
	"context"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// outage measures how soon a waiting call has its lock after all nodes have come back with their data.
func outage(r *run) {
	columns := []string{"`redlock`", reference + ", brisk retries"}
	openers := []func([]redis.UniversalClient) subject{
		func(clients []redis.UniversalClient) subject { return using(must(redlock.New(clients))) },
		func(clients []redis.UniversalClient) subject { return redsyncOn(clients, failFast, patient, brisk) },
	}
	for _, kind := range []struct {
		row        string
		begin, end func(*switchedFleet)
	}{
		{"servers stopped (SIGSTOP)", (*switchedFleet).pause, (*switchedFleet).resume},
		{"connections refused", (*switchedFleet).refuse, (*switchedFleet).accept},
	} {
		all := r.inTurns(kind.row, len(columns), func(i int) numbers {
			fleet := &switchedFleet{Fleet: start(5)}
			defer fleet.Close()
			s := openers[i](fleet.connect())
			defer s.close()
			ctx, cancel := context.WithTimeout(context.Background(), 2*r.each+patience)
			defer cancel()
			check(s.pair(ctx))

			kind.begin(fleet)
			// The length is random, so that the outage does not end at the same point of a back-off each time.
			end := time.Now().Add(r.each + rand.N(r.each/2))
			time.AfterFunc(time.Until(end), func() { kind.end(fleet) })
			must(s.lock(ctx, freshName()))
			return numbers{"ms": ms(time.Since(end))}
		})
		for i, s := range all {
			r.set(kind.row, columns[i], "$median / $longest", numbers{"median": s.median("ms"), "longest": s.max("ms")})
		}
	}
	r.note("Time for Lock to return after an outage lasting %v to %v, in ms (median / maximum of %d rounds).", r.each, r.each*3/2, r.rounds)
}

// switchedFleet is a fleet whose connections can be refused while its servers run on. A restart would add a quarantine.
type switchedFleet struct {
	*redlocktest.Fleet
	refusing atomic.Bool
}

func (f *switchedFleet) connect() (clients []redis.UniversalClient) {
	for _, n := range f.Nodes() {
		options := tunedOptions(n.Addr())
		options.Dialer = f.dial
		options.PoolSize = 1000 // After that many failed dials, go-redis would dial only once a second.
		clients = append(clients, redis.NewClient(options))
	}
	return clients
}

func (f *switchedFleet) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if f.refusing.Load() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (f *switchedFleet) refuse() {
	f.refusing.Store(true)
	for _, n := range f.Nodes() {
		check(n.Client().ClientKillByFilter(context.Background(), "TYPE", "normal").Err())
	}
}

func (f *switchedFleet) accept() { f.refusing.Store(false) }

func (f *switchedFleet) pause() {
	for _, n := range f.Nodes() {
		n.Pause()
	}
}

func (f *switchedFleet) resume() {
	for _, n := range f.Nodes() {
		n.Resume()
	}
}
