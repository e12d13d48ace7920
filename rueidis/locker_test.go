package redlockrueidis

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A lock is had, waited for and kept while a minority of the nodes is down. The module valkey has the same New.
func TestLocker(t *testing.T) {
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	fleet, ctx := redlocktest.New(t, 3), t.Context()
	a, b, c := option(nil, fleet.Node(0).Addr()), option(nil, fleet.Node(1).Addr()), option(nil, fleet.Node(2).Addr())
	locker, err := New([]rueidis.ClientOption{a, b, c}, redlock.WithTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	is(err, nil)
	defer locker.Close()
	is(locker.Bootstrap(ctx), nil)
	fleet.Node(0).Kill()
	k, err := locker.Lock(ctx, "x")
	is(err, nil)
	_, err = locker.TryLock(ctx, "x")
	is(err, redlock.ErrHeld)
	had := make(chan error, 1)
	go func() { had <- locker.Do(ctx, "x", func(context.Context, *redlock.Lock) error { return nil }) }()
	for until := k.Until(); !k.Until().After(until); time.Sleep(10 * time.Millisecond) { // until it is renewed
		is(k.Err(), nil)
	}
	is(errors.Join(k.Unlock(ctx), <-had), nil)

	_, err = New([]rueidis.ClientOption{b, b, c})
	is(err, redlock.ErrDuplicateNode)
	two := option(nil, fleet.Node(1).Addr(), fleet.Node(2).Addr())
	_, err = New([]rueidis.ClientOption{two})
	_, later := redlock.NewClients([]node.Client{Client(two)})
	for _, err := range []error{err, later} {
		if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "a separate ClientOption with one InitAddress for each master") {
			t.Errorf("two masters in one option: %v", err)
		}
	}
}
