package leader_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// When ctx ends, Run waits for the work. The next candidate leads as soon as it is done. Each candidate
// is told who leads, and the leader itself at once.
func TestShutdown(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		const tidying = 3300 * time.Millisecond // between two looks of an observer
		one := stand(t, fleet, "one", func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(tidying)
		})
		first, began := <-one.terms, time.Now()
		same(t, "one hears of", <-one.heard, "one")
		same(t, "after", time.Since(began), 0)
		two := stand(t, fleet, "two", obeys)
		same(t, "two hears of", <-two.heard, "one")
		two.idles(t) // the lock renews itself

		began = time.Now()
		is(t, one.quit(), nil)
		same(t, "the token rises", (<-two.terms).Token() > first.Token(), true)
		same(t, "two hears of", <-two.heard, "two")
		same(t, "after", time.Since(began), tidying)
		same(t, "one stopped after", (<-one.stopped).Sub(began), tidying)
		is(t, context.Cause(first.Context()), redlock.ErrReleased)
		is(t, two.quit(), nil)
		same(t, "more callbacks", len(one.terms)+len(one.stopped)+len(one.heard)+len(two.heard), 0)
	})
}

// A leader that cannot reach the nodes is told by its Until, even if its work ignores the context.
// It stands again when that work is done.
func TestLoss(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		deaf := make(chan struct{})
		one := stand(t, fleet, "one", func(context.Context) { <-deaf })
		term := <-one.terms
		time.Sleep(ttl)
		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		same(t, "told after Until", (<-one.stopped).Sub(term.Until()), 0)
		is(t, context.Cause(term.Context()), redlock.ErrLost)

		fleet.Node(0).Mend()
		two := stand(t, fleet, "two", obeys)
		same(t, "the token rises", (<-two.terms).Token() > term.Token(), true)
		is(t, two.quit(), nil)
		one.idles(t)
		close(deaf)
		<-one.terms
		is(t, one.quit(), nil)
	})
}

// When ctx ends, work that ignores it does not keep others from leading.
func TestStillWorking(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		one := stand(t, fleet, "one", func(context.Context) { <-t.Context().Done() })
		term := <-one.terms
		two := stand(t, fleet, "two", obeys)
		two.idles(t)
		until := term.Until()
		one.end()
		<-two.terms
		same(t, "the next one leads after Until", time.Since(until), 0)
		is(t, <-one.result, leader.ErrStillWorking)
		same(t, "calls of OnStoppedLeading", len(one.stopped), 1)
		is(t, two.quit(), nil)
	})
}

// A leader does not resign by returning. After it has resigned, it is at the end of the queue.
// Run returns an error if waiting cannot help.
func TestResign(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		one := stand(t, fleet, "one", func(context.Context) {})
		term := <-one.terms
		two := stand(t, fleet, "two", obeys)
		two.idles(t)
		is(t, term.Context().Err(), nil)
		is(t, term.Resign(t.Context()), nil)
		one.idles(t)
		is(t, (<-two.terms).Resign(t.Context()), nil)
		<-one.terms
		is(t, term.Resign(t.Context()), redlock.ErrReleased)
		is(t, two.quit(), nil)

		is(t, one.locker.Close(), nil)
		is(t, <-one.result, redlock.ErrClosed)
		same(t, "calls of OnStoppedLeading", len(one.stopped), 2)
		is(t, leader.New(two.locker, "", "one").Run(t.Context(), leader.Callbacks{}), redlock.ErrConfig)
		is(t, leader.New(two.locker, office, strings.Repeat("x", 2000)).Run(t.Context(), leader.Callbacks{}), redlock.ErrConfig)
	})
}

// The context of the work ends in the same step as that of Run.
func TestWorkEndsWithRun(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var seen error
		work := func(ctx context.Context, _ *leader.Term) {
			cancel()
			seen = ctx.Err()
		}
		is(t, leader.New(newLocker(t, fleet), office, "one").Run(ctx, leader.Callbacks{OnStartedLeading: work}), nil)
		is(t, seen, context.Canceled)
	})
}

// An observer sees each change within a second, and nothing that is not known. It outlasts an outage in which
// a node answers that it has other settings. It ends with its context, the loop over it, or its Locker.
func TestObserve(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		locker, heard := newLocker(t, fleet), make(chan string, 9)
		ctx, end := context.WithCancel(t.Context())
		e := leader.New(locker, office, "nobody")
		go func() {
			defer close(heard)
			for who := range e.Observe(ctx) {
				heard <- who
			}
		}()
		same(t, "at first", <-heard, "")
		odd := fleet.Node(2)
		odd.Client().Set(ctx, keyspace.Epoch, strings.Replace(odd.Client().Get(ctx, keyspace.Epoch).Val(), "|10000|3|", "|10000|4|", 1), 0)
		odd.ResetConnections()
		fleet.Node(0).Cut()
		time.Sleep(ttl)
		fleet.Node(0).Mend()
		time.Sleep(ttl + 300*time.Millisecond)

		hears := func(want string) {
			began := time.Now()
			same(t, "then", <-heard, want)
			same(t, "within a second", time.Since(began) <= time.Second, true)
		}
		term, err := leader.New(locker, office, "one").Campaign(ctx)
		is(t, err, nil)
		hears("one")
		is(t, term.Resign(ctx), nil)
		hears("")
		term, err = leader.New(locker, office, "two").Campaign(ctx)
		is(t, err, nil)
		defer term.Resign(ctx) // a term that is dropped is not renewed
		hears("two")
		time.Sleep(ttl + 300*time.Millisecond) // what stays is not told again; then between two looks
		for range e.Observe(ctx) {
			break
		}
		for range leader.New(locker, "", "one").Observe(ctx) {
			t.Error("an office without a name")
		}
		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		time.Sleep(2 * ttl)
		end()
		_, more := <-heard
		same(t, "news in an outage", more, false)
		time.AfterFunc(time.Second, func() { _ = locker.Close() })
		for range e.Observe(t.Context()) {
			t.Error("news in an outage")
		}
	})
}

// Run waits for its observer, which the end of ctx alone would never stop here.
func TestRunThatFailsEndsItsObserver(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		election := leader.New(newLocker(t, fleet), office, strings.Repeat("x", 2000))
		is(t, election.Run(t.Context(), leader.Callbacks{OnNewLeader: func(string) {}}), redlock.ErrConfig)
	})
}

// After ctx has ended, work gets a second from the end of its term, and a lock that is lost ends the term.
func TestWorkHasASecondAfterItsTerm(t *testing.T) {
	for overtime, result := range map[time.Duration]error{time.Second - 1: nil, time.Second + 1: leader.ErrStillWorking} {
		bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			finish := make(chan struct{})
			one := stand(t, fleet, "one", func(context.Context) { <-finish })
			<-one.terms
			one.end()
			time.Sleep(time.Millisecond)
			closed := time.Now()
			is(t, one.locker.Close(), nil)
			same(t, "stopped after", (<-one.stopped).Sub(closed), 0)
			time.Sleep(overtime)
			close(finish)
			is(t, <-one.result, result)
		})
	}
}

func TestNoCallOfOnNewLeaderOutlivesRun(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		ctx, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		onNewLeader := func(string) {
			end()
			time.Sleep(ttl)
		}
		is(t, leader.New(newLocker(t, fleet), office, "one").Run(ctx, leader.Callbacks{OnNewLeader: onNewLeader}), nil)
		same(t, "Run has waited", time.Since(began) >= ttl, true)
	})
}

func TestRunGracefullyKeepsLockWhileDraining(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		const drainTime = 5 * ttl
		active := startCandidate(t, fleet, (*leader.Election).RunGracefully, "active", func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(drainTime)
		})
		<-active.terms
		standby := stand(t, fleet, "standby", obeys)
		standby.idles(t)

		cancelledAt := time.Now()
		active.end()
		<-standby.terms
		same(t, "time until the handoff", time.Since(cancelledAt), drainTime)
		same(t, "time until OnStoppedLeading", (<-active.stopped).Sub(cancelledAt), drainTime)
		is(t, <-active.result, nil)
		is(t, standby.quit(), nil)
	})
}

func TestRunGracefullyReportsLossWhileDraining(t *testing.T) {
	bubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		stuck := func(context.Context) { <-t.Context().Done() }
		active := startCandidate(t, fleet, (*leader.Election).RunGracefully, "active", stuck)
		term := <-active.terms
		active.end()
		time.Sleep(2 * ttl)
		is(t, term.Context().Err(), nil)

		fleet.Node(0).Cut()
		fleet.Node(1).Cut()
		same(t, "time from Until to OnStoppedLeading", (<-active.stopped).Sub(term.Until()), 0)
		is(t, context.Cause(term.Context()), redlock.ErrLost)
		is(t, <-active.result, leader.ErrStillWorking)
		same(t, "time from Until to the return", time.Since(term.Until()), time.Second)
	})
}
