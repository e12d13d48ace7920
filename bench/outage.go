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

// outageSuite measures how soon a waiting call acquires its lock after all nodes come back with their data.
func outageSuite(r *run) {
	columns := []string{"`redlock`", baselineName + ", brisk retries"}
	openers := []func([]redis.UniversalClient) subject{
		func(clients []redis.UniversalClient) subject { return newRedlockSubject(must(redlock.New(clients))) },
		func(clients []redis.UniversalClient) subject {
			return newRedsyncSubject(clients, failFast, retryForever, fastRetries)
		},
	}
	for _, kind := range []struct {
		row        string
		begin, end func(*switchedFleet)
	}{
		{"servers stopped (SIGSTOP)", (*switchedFleet).pause, (*switchedFleet).resume},
		{"connections refused", (*switchedFleet).refuse, (*switchedFleet).accept},
	} {
		all := r.interleave(kind.row, len(columns), func(i int) numbers {
			fleet := &switchedFleet{Fleet: startFleet(5)}
			defer fleet.Close()
			s := openers[i](fleet.connect())
			defer s.close()
			ctx, cancel := context.WithTimeout(context.Background(), 2*r.duration+drainTimeout)
			defer cancel()
			abortOnError(s.lockAndUnlock(ctx))

			kind.begin(fleet)
			// The duration is random, so that the outage does not always end at the same point in a backoff.
			end := time.Now().Add(r.duration + rand.N(r.duration/2))
			time.AfterFunc(time.Until(end), func() { kind.end(fleet) })
			must(s.lock(ctx, uniqueName()))
			return numbers{"ms": ms(time.Since(end))}
		})
		for i, s := range all {
			r.set(kind.row, columns[i], "$median / $longest", numbers{"median": s.median("ms"), "longest": s.max("ms")})
		}
	}
	r.note("Time for Lock to return after an outage lasting %v to %v, in ms (median / maximum of %d rounds).",
		r.duration, r.duration*3/2, r.rounds)
}

// switchedFleet can refuse connections while its servers keep running. A restart would add a quarantine.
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
		abortOnError(n.Client().ClientKillByFilter(context.Background(), "TYPE", "normal").Err())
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
