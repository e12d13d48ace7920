package redlockotel_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/quorumlock/redlock/internal/test/require"
	redlockotel "github.com/quorumlock/redlock/otel"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// fixture connects an observer to an OpenTelemetry SDK with in-memory exporters.
type fixture struct {
	*testing.T
	spans   *tracetest.InMemoryExporter
	reader  *metric.ManualReader
	request context.Context // carries the root span, #1
	observe func(context.Context, redlock.Event)
}

// runWithObserver runs a test in a synctest bubble, with an observer created from opts.
func runWithObserver(t *testing.T, test func(f *fixture), opts ...redlockotel.Option) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, spans: tracetest.NewInMemoryExporter(), reader: metric.NewManualReader()}
		tracers := trace.NewTracerProvider(trace.WithSyncer(f.spans))
		meters := metric.NewMeterProvider(metric.WithReader(f.reader))
		request, root := tracers.Tracer("test").Start(t.Context(), "request")
		root.End()
		observe, err := redlockotel.Observer(append(opts, redlockotel.WithTracerProvider(tracers), redlockotel.WithMeterProvider(meters))...)
		require.NoError(f, err)
		f.request, f.observe = request, observe
		test(f)
	})
}

// telemetryText renders one line per span, numbered in the order in which the spans ended, and one line per series:
//
//	#NUMBER NAME{ATTRIBUTES} in #PARENT, DURATION[, linked to #NUMBER][, EVENT{ATTRIBUTES}]: STATUS "DESCRIPTION"
//	NAME{ATTRIBUTES} VALUE                for counters and gauges
//	NAME{ATTRIBUTES} COUNT in SUM UNIT    for histograms
func (f *fixture) telemetryText() string {
	encode := func(set attribute.Set) string { return "{" + set.Encoded(attribute.DefaultEncoder()) + "}" }
	var spans, series []string
	stubs, number := f.spans.GetSpans(), map[any]int{}
	for i, span := range stubs {
		number[span.SpanContext.SpanID()] = i + 1
	}
	for i, span := range stubs {
		line := fmt.Sprintf("#%d %s%s in #%d, %v", i+1, span.Name, encode(attribute.NewSet(span.Attributes...)),
			number[span.Parent.SpanID()], span.EndTime.Sub(span.StartTime))
		for _, link := range span.Links {
			line += fmt.Sprintf(", linked to #%d", number[link.SpanContext.SpanID()])
		}
		for _, e := range span.Events {
			line += ", " + e.Name + encode(attribute.NewSet(e.Attributes...))
		}
		spans = append(spans, fmt.Sprintf("%s: %v %q\n", line, span.Status.Code, span.Status.Description))
	}
	var all metricdata.ResourceMetrics
	require.NoError(f, f.reader.Collect(f.Context(), &all))
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Description == "" {
			f.Errorf("%s has no description", m.Name)
		}
		sum, _ := m.Data.(metricdata.Sum[int64])
		gauge, _ := m.Data.(metricdata.Gauge[int64])
		for _, p := range slices.Concat(sum.DataPoints, gauge.DataPoints) {
			series = append(series, fmt.Sprintf("%s%s %d\n", m.Name, encode(p.Attributes), p.Value))
		}
		histogram, _ := m.Data.(metricdata.Histogram[float64])
		for _, p := range histogram.DataPoints {
			series = append(series, fmt.Sprintf("%s%s %d in %v %s\n", m.Name, encode(p.Attributes), p.Count, p.Sum, m.Unit))
		}
	}
	slices.Sort(series)
	return strings.Join(append(spans, series...), "")
}

// requireTelemetry checks that each pattern matches a whole line of telemetryText, where "…" matches any text. A
// pattern with the prefix "no " must not match any line.
func (f *fixture) requireTelemetry(lines ...string) {
	f.Helper()
	synctest.Wait()
	text := f.telemetryText()
	for _, line := range lines {
		pattern, negated := strings.CutPrefix(regexp.QuoteMeta(line), "no ")
		if regexp.MustCompile("(?m)^"+strings.ReplaceAll(pattern, "…", ".*")+"$").MatchString(text) == negated {
			f.Fatalf("want %s in\n%s", line, text)
		}
	}
}

// The observer receives synthetic events, including unusual orders that a Locker can produce. The resulting spans and
// metrics must match the golden file.
func TestEventSequences(t *testing.T) {
	want, err := os.ReadFile("testdata/events.txt")
	runWithObserver(t, func(f *fixture) {
		require.NoError(f, err)
		var id uint64
		emitLockEvents := func(name string, events ...redlock.Event) {
			id++
			for _, e := range append([]redlock.Event{{Kind: redlock.AcquireStarted}}, events...) {
				e.ID, e.Name = id, name
				f.observe(f.request, e)
			}
		}
		type event = redlock.Event
		// The lock is acquired with a token write-back, and is lost before the call returns.
		emitLockEvents("lost/1",
			event{Kind: redlock.TokenWrittenBack, Token: 7},
			event{Kind: redlock.LockLost, Token: 7, Err: redlock.ErrLost},
			event{Kind: redlock.AcquireEnded, Token: 7, Rounds: 2, Duration: time.Second})
		// A renewal finishes after the lock was detached, so its span has no acquire span to link to.
		emitLockEvents("detached/1",
			event{Kind: redlock.AcquireEnded, Token: 8},
			event{Kind: redlock.LockDetached, Token: 8, Held: time.Hour},
			event{Kind: redlock.RenewEnded, Token: 8, Duration: time.Minute})
		// Close leaves the lock to expire, which creates no release span.
		emitLockEvents("closed/1",
			event{Kind: redlock.AcquireEnded, Token: 9},
			event{Kind: redlock.LockDetached, Token: 9, Err: redlock.ErrClosed})
		// Invalid UTF-8 is replaced, because it would make an exporter drop the whole batch.
		emitLockEvents("caf\xe9",
			event{Kind: redlock.WaitStarted},
			event{Kind: redlock.WaitEnded},
			event{Kind: redlock.RenewEnded},
			event{Kind: redlock.AcquireEnded, Err: errors.New("node \xe9")})
		// An error that matches several sentinels gets the most informative error.type.
		for _, err := range []error{errors.Join(context.Canceled, redlock.ErrHeld), errors.Join(context.DeadlineExceeded, redlock.ErrNoQuorum),
			redlock.ErrClosed, redlock.ErrLost, fmt.Errorf("%w: node a", redlock.ErrNoQuorum), redlock.ErrHeld,
			fmt.Errorf("%w: %w", redlock.ErrNoQuorum, redlock.ErrOverloaded)} {
			emitLockEvents("failed/1", event{Kind: redlock.AcquireEnded, Err: err})
		}
		for _, e := range []redlock.Event{
			{Kind: redlock.NodeDown, Node: "late"}, // a late event from a closed Locker
			{Kind: redlock.NodeAdded, Node: "\xe9"},
			{Kind: redlock.NodeAdded, Node: "empty"}, {Kind: redlock.NodeQuarantined, Node: "empty", Err: errors.New("for 10s")},
			{Kind: redlock.NodeAdded, Node: "back"}, {Kind: redlock.NodeQuarantined, Node: "back"}, {Kind: redlock.NodeSettled, Node: "back"},
			{Kind: redlock.NodeSettled, Node: "back", Err: errors.New("clocks")}, {Kind: redlock.NodeUp, Node: "back"},
			{Kind: redlock.NodeMayEvict, Node: "back"}, {Kind: redlock.ReleaseAbandoned, Node: "back"},
			{Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadEnded},
		} {
			f.observe(f.Context(), e)
		}
		if got := f.telemetryText(); got != string(want) {
			f.Errorf("got:\n%s", got)
		}
	}, redlockotel.WithNames(func(lock string) string { return strings.TrimSuffix(lock, "/1") }))
}

// A real Locker acquires, extends and releases a lock while another call waits for it. The waiter then loses the lock
// when two nodes are killed, and finally the nodes recover.
//
// Expected spans read "#number name{attributes} in #parent, duration: status", where #1 is the caller's span. Metrics
// read "name{attributes} value", with "count in sum" for histograms. "…" is a wildcard, and "no " negates a pattern.
func TestLocker(t *testing.T) {
	runWithObserver(t, func(f *fixture) {
		fleet, ctx := redlocktest.New(f, 3, redlocktest.Piped()), f.request
		newLocker := func() *redlock.Locker {
			locker, err := redlock.New(fleet.Clients(), redlock.WithNodeNames("a", "b", "c"), redlock.WithObserver(f.observe))
			require.NoError(f, err)
			f.Cleanup(func() { _ = locker.Close() })
			return locker
		}
		locker := newLocker()
		require.NoError(f, locker.Bootstrap(ctx))
		lock, err := locker.Lock(ctx, "x", redlock.Meta("host-7"))
		require.NoError(f, errors.Join(err, lock.Extend(ctx)))
		_, _ = locker.TryLock(ctx, "x")
		go locker.Do(ctx, "x", func(ctx context.Context, _ *redlock.Lock) error {
			<-ctx.Done()
			return nil
		})
		f.requireTelemetry(
			fmt.Sprintf(`#2 redlock.acquire{redlock.acquire.rounds=1,redlock.lock.name=x,redlock.lock.token=%d} in #1, 0s: Unset ""`, lock.Token()),
			`#3 redlock.renew{…name=x…} in #1, 0s, linked to #2: Unset ""`,
			`#4 redlock.acquire{error.type=held,…name=x} in #1, 0s: Unset ""`,
			"redlock.wait.active{} 1",
			"redlock.acquire.active{} 1",
			"redlock.lock.active{} 1",
			"redlock.renew.duration{} 1 in 0 s",
		)
		require.NoError(f, lock.Unlock(ctx))
		time.Sleep(time.Second)

		fleet.Node(0).Kill()
		fleet.Node(1).Kill()
		time.Sleep(15 * time.Second)
		// The release and the acquisition of its successor end at the same instant, so their spans come in either
		// order.
		successor := regexp.MustCompile(`(#\d+) redlock.acquire\{redlock.acquire.rounds=2,`).FindStringSubmatch(f.telemetryText())
		if successor == nil {
			f.Fatalf("the waiter has no span in\n%s", f.telemetryText())
		}
		f.requireTelemetry(
			`… redlock.release{…name=x…} in #1, 0s, linked to #2: Unset ""`,
			"… redlock.wait{…name=x…} in "+successor[1]+", …",
			"… redlock.loss{error.type=lost,…name=x…} in #1, 0s, linked to "+successor[1]+": Error …",
			"no …"+lock.Value()+"…",
			"no …host-7…",
			"redlock.acquire.duration{} 2 …",
			"redlock.acquire.duration{error.type=held} 1 …",
			"redlock.acquire.active{} 0",
			"redlock.wait.duration{} 1 …",
			"redlock.wait.active{} 0",
			"redlock.release.duration{} 1 …",
			"redlock.renew.duration{error.type=no_quorum} …",
			"redlock.lock.active{} 0",
			"redlock.lock.lost{} 1",
			"redlock.lock.duration{…=released} 1 …",
			"redlock.lock.duration{…=lost} 1 …",
			"redlock.node.quarantined{…=a} 0",
			"redlock.node.up{…=a} 0",
			"redlock.node.up{…=b} 0",
			"redlock.node.up{…=c} 1",
		)

		require.NoError(f, errors.Join(fleet.Node(0).Restart(), fleet.Node(1).Restart()))
		require.NoError(f, locker.Do(ctx, "y", func(context.Context, *redlock.Lock) error {
			time.Sleep(5 * time.Second)
			return nil
		}))
		// The node gauges remain until the last Locker that uses the nodes is closed.
		other := newLocker()
		require.NoError(f, locker.Close())
		f.requireTelemetry(
			"redlock.node.up{…=a} 1",
			"redlock.node.up{…=b} 1",
			"redlock.node.up{…=c} 1",
			"redlock.node.events{…=down,…=a} …",
			"redlock.node.events{…=quarantined,…=a} …",
			"redlock.node.events{…=up,…=a} …",
		)
		require.NoError(f, other.Close())
		f.requireTelemetry("no redlock.node.up…", "no redlock.node.quarantined…")
	})
}

// A lock that Close has left to expire still blocks other clients, so even a late Unlock must not report a release.
func TestOnlyAnUnlockInTimeCountsAsARelease(t *testing.T) {
	runWithObserver(t, func(f *fixture) {
		locker := redlocktest.New(f, 3, redlocktest.Piped()).Locker(f, redlock.WithObserver(f.observe))
		punctual, err := locker.Lock(f.request, "punctual")
		require.NoError(f, err)
		late, err := locker.Lock(f.request, "late")
		require.NoError(f, err)
		time.AfterFunc(time.Second, func() { _ = punctual.Unlock(f.request) })
		require.ErrorContains(f, locker.Close(), "late")
		require.ErrorIs(f, late.Unlock(f.request), redlock.ErrClosed)
		f.requireTelemetry(
			"… redlock.release{…name=punctual…} …",
			"no … redlock.release{…name=late…} …",
			"redlock.release.duration{} 1 …",
			"no redlock.release.duration{error.type=…",
			"redlock.lock.duration{…=released} 1 in 1 s",
			"redlock.lock.duration{…=detached} 1 in 2 s",
			"redlock.lock.active{} 0",
			"redlock.lock.lost{} 0",
		)
	})
}
