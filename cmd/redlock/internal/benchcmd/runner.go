package benchcmd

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

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
)

// lockerCount is the number of Lockers over which contending callers are spread, as if they were
// separate programs. With ?groups= there are that many for each group.
const lockerCount = 8

// runner makes the measurements of one run.
type runner struct {
	flags  *Command
	report report
	// progress is where the title of the current scenario is printed.
	progress io.Writer
	lockers  [lockerCount]*groups.Groups
	// namePrefix is the prefix of every lock name of this run. It is random, so that concurrent runs do not
	// contend.
	namePrefix string
	// unconfirmedReleases counts the releases that too few nodes confirmed in time.
	unconfirmedReleases atomic.Int64
}

// scenario is one workload, which gives one row of the report.
type scenario struct {
	title   string
	measure func() (load.Sample, error)
}

// run connects to the nodes and fills in r.report, stopping at the first error. If it has to wait until new or
// restarted nodes may vote, it says so on stderr.
func (r *runner) run(ctx context.Context, stderr io.Writer) error {
	for i := range r.lockers {
		lockers, err := r.flags.Open(r.flags.TTLOptions()...)
		if err != nil {
			return err
		}
		defer lockers.Close()
		r.lockers[i] = lockers
	}
	r.namePrefix = "redlock-bench:" + rand.Text() + ":"
	if err := r.awaitNodesAndTryTestLock(ctx, stderr); err != nil {
		return err
	}
	nodes := r.flags.AllNodes()
	var clients []redis.UniversalClient
	for _, n := range nodes {
		client := n.NewPlainClient(r.flags.TimeoutOr(connect.LockTimeout))
		defer client.Close()
		clients = append(clients, client)
		r.report.Nodes = append(r.report.Nodes, measureNodeLatency(ctx, n.Name(), client, r.singleNodeKey(n)))
	}
	return r.measureAll(ctx, r.scenarios(ctx, clients[0], r.singleNodeKey(nodes[0])))
}

// singleNodeKey returns the key for the commands that go to one node without the library.
func (r *runner) singleNodeKey(n connect.Node) string {
	return n.Space.ToNode(r.flags.Keys().Key(r.namePrefix + "alone"))
}

// awaitNodesAndTryTestLock makes sure that the nodes are ready to grant locks. It then takes one lock as a test, which
// is not measured.
func (r *runner) awaitNodesAndTryTestLock(ctx context.Context, stderr io.Writer) error {
	var err error
	switch {
	case r.flags.IsGuardOff():
		// There is no quarantine.
	case r.report.nodesRunInProcess:
		err = r.lockers[0].Bootstrap(ctx)
	default:
		err = r.flags.AwaitQuarantine(ctx, r.lockers[0], r.namePrefix, stderr)
	}
	if err != nil {
		return err
	}
	_, err = r.timeAcquisitionThenRelease(ctx, r.lockers[0], "first", 0, redlock.Wait(5*time.Second))
	return err
}

// scenarios returns all scenarios in the order of the report. The single-node scenario uses the client firstNode,
// and singleNodeKey.
func (r *runner) scenarios(ctx context.Context, firstNode redis.UniversalClient, singleNodeKey string) []scenario {
	var all []scenario
	addConcurrent := func(titleFormat string, callers int, lockOnce func(caller int) (time.Duration, error)) {
		all = append(all, scenario{
			title:   fmt.Sprintf(titleFormat, callers),
			measure: func() (load.Sample, error) { return load.Run(callers, r.flags.RowDuration, lockOnce) },
		})
	}
	addConcurrent("the first node alone, %d at once", 1, func(int) (time.Duration, error) {
		return r.timeSingleNodeLock(ctx, firstNode, singleNodeKey)
	})
	for _, callers := range []int{1, 8, 64} {
		addConcurrent("a name each, %d at once", callers, func(caller int) (time.Duration, error) {
			return r.timeAcquisitionThenRelease(ctx, r.lockers[0], strconv.Itoa(caller), 0)
		})
	}
	for _, callers := range []int{2, 8, 32} {
		addConcurrent("one name, %d want it, held for 1 ms", callers, func(caller int) (time.Duration, error) {
			return r.timeAcquisitionThenRelease(ctx, r.lockers[caller%lockerCount], "one", time.Millisecond)
		})
	}
	return append(all, scenario{
		title:   "from one holder to the next",
		measure: func() (load.Sample, error) { return r.measureHandOver(ctx) },
	})
}

// measureAll plays the scenarios one after the other, and adds a row to the report for each.
func (r *runner) measureAll(ctx context.Context, scenarios []scenario) error {
	for i, s := range scenarios {
		fmt.Fprintf(r.progress, eraseLine+"%d of %d: %s …", i+1, len(scenarios), s.title)
		sample, err := s.measure()
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		r.report.Rows = append(r.report.Rows, measurement{
			Scenario:  s.title,
			PerSecond: math.Round(sample.PerSecond()),
			P50:       display.Millis(sample.Quantile(0.5)),
			P99:       display.Millis(sample.Quantile(0.99)),
			Max:       display.Millis(sample.Quantile(1)),
		})
		r.report.UnconfirmedReleases = int(r.unconfirmedReleases.Load())
	}
	return nil
}

// measureHandOver has two Lockers pass one lock back and forth.
func (r *runner) measureHandOver(ctx context.Context) (load.Sample, error) {
	name := r.namePrefix + "two"
	var holders [2]load.Lock
	for i := range holders {
		holders[i] = func(ctx context.Context) (func(context.Context) error, error) {
			lock, err := r.lockers[i].For(name).Lock(ctx, name)
			return func(ctx context.Context) error { return r.release(ctx, lock) }, err
		}
	}
	// Each holder keeps the lock long enough for the other one to join the queue.
	holdTime := func() time.Duration { return 2 * time.Millisecond }
	return load.HandOver(ctx, holders, r.flags.RowDuration, holdTime)
}

// timeAcquisitionThenRelease acquires a lock, holds it for holdTime, and releases it. It returns how long the
// acquisition took.
func (r *runner) timeAcquisitionThenRelease(
	ctx context.Context, lockers *groups.Groups, nameSuffix string, holdTime time.Duration, opts ...redlock.LockOption,
) (time.Duration, error) {
	name := r.namePrefix + nameSuffix
	began := time.Now()
	lock, err := lockers.For(name).Lock(ctx, name, opts...)
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	time.Sleep(holdTime)
	return took, r.release(ctx, lock)
}

// release unlocks a lock. If no majority confirms the release in time, that is only counted and is not an error,
// because the library keeps retrying the release.
func (r *runner) release(ctx context.Context, lock *redlock.Lock) error {
	err := lock.Unlock(ctx)
	if errors.Is(err, redlock.ErrNoQuorum) && ctx.Err() == nil {
		r.unconfirmedReleases.Add(1)
		return nil
	}
	return err
}

// singleNodeReleaseScript is the usual script that releases a lock on one node: delete the key if it has our value.
var singleNodeReleaseScript = redis.NewScript(
	`if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`)

// timeSingleNodeLock acquires and releases a plain SET NX lock on one node, the kind of lock that many
// projects begin with. It returns how long the acquisition took.
func (r *runner) timeSingleNodeLock(ctx context.Context, client redis.UniversalClient, key string) (time.Duration, error) {
	began := time.Now()
	value := rand.Text()
	err := client.SetArgs(ctx, key, value, redis.SetArgs{Mode: "NX", TTL: r.flags.TTL}).Err()
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	return took, singleNodeReleaseScript.Run(ctx, client, []string{key}, value).Err()
}

// measureNodeLatency measures the median round-trip time to one node.
func measureNodeLatency(ctx context.Context, name string, client redis.UniversalClient, key string) nodeLatency {
	trip := nodeLatency{Node: name, RTT: -1}
	var sample load.Sample
	for range 21 {
		began := time.Now()
		trip.lastErr = client.PTTL(ctx, key).Err() // The user may lack the right to PING, and a proxy may lack TIME.
		if trip.lastErr == nil {
			sample.Took = append(sample.Took, time.Since(began))
		}
	}
	if len(sample.Took) > 0 {
		slices.Sort(sample.Took)
		trip.RTT = display.Millis(sample.Quantile(0.5))
	}
	return trip
}
