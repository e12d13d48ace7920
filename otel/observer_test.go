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

	redlockotel "github.com/quorumlock/redlock/otel"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

// sdk is OpenTelemetry with its exporters in memory.
type sdk struct {
	*testing.T
	spans   *tracetest.InMemoryExporter
	reader  *metric.ManualReader
	request context.Context // has a span
	observe func(context.Context, redlock.Event)
}

func bubble(t *testing.T, f func(s *sdk), opts ...redlockotel.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := &sdk{T: t, spans: tracetest.NewInMemoryExporter(), reader: metric.NewManualReader()}
		tracers, meters := trace.NewTracerProvider(trace.WithSyncer(s.spans)), metric.NewMeterProvider(metric.WithReader(s.reader))
		request, root := tracers.Tracer("test").Start(t.Context(), "request")
		root.End()
		observe, err := redlockotel.Observer(append(opts, redlockotel.WithTracerProvider(tracers), redlockotel.WithMeterProvider(meters))...)
		s.must(err)
		s.request, s.observe = request, observe
		f(s)
	})
}

func (s *sdk) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// text has a line for each span, numbered in the order of their ends, and then one for each series.
func (s *sdk) text() string {
	encode := func(set attribute.Set) string { return "{" + set.Encoded(attribute.DefaultEncoder()) + "}" }
	var spans, series []string
	stubs, number := s.spans.GetSpans(), map[any]int{}
	for i, span := range stubs {
		number[span.SpanContext.SpanID()] = i + 1
	}
	for i, span := range stubs {
		line := fmt.Sprintf("#%d %s%s in #%d, %v", i+1, span.Name, encode(attribute.NewSet(span.Attributes...)),
			number[span.Parent.SpanID()], span.EndTime.Sub(span.StartTime))
		for _, l := range span.Links {
			line += fmt.Sprintf(", linked to #%d", number[l.SpanContext.SpanID()])
		}
		for _, e := range span.Events {
			line += ", " + e.Name + encode(attribute.NewSet(e.Attributes...))
		}
		spans = append(spans, fmt.Sprintf("%s: %v %q\n", line, span.Status.Code, span.Status.Description))
	}
	var all metricdata.ResourceMetrics
	s.must(s.reader.Collect(s.Context(), &all))
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Description == "" {
			s.Errorf("%s has no description", m.Name)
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

// shows wants lines in the text, in which … stands for anything; none for one that begins with "no ".
func (s *sdk) shows(lines ...string) {
	s.Helper()
	synctest.Wait()
	text := s.text()
	for _, line := range lines {
		pattern, none := strings.CutPrefix(regexp.QuoteMeta(line), "no ")
		if regexp.MustCompile("(?m)^"+strings.ReplaceAll(pattern, "…", ".*")+"$").MatchString(text) == none {
			s.Fatalf("want %s in\n%s", line, text)
		}
	}
}

// What is made of events in any order that a Locker can tell them is in testdata/stories.txt.
func TestStories(t *testing.T) {
	want, err := os.ReadFile("testdata/stories.txt")
	bubble(t, func(s *sdk) {
		s.must(err)
		var id uint64
		call := func(name string, events ...redlock.Event) {
			id++
			for _, e := range append([]redlock.Event{{Kind: redlock.AcquireStarted}}, events...) {
				e.ID, e.Name = id, name
				s.observe(s.request, e)
			}
		}
		type is = redlock.Event
		// Taken, its token written back, and lost before the call had returned.
		call("lost/1", is{Kind: redlock.TokenWrittenBack, Token: 7}, is{Kind: redlock.LockLost, Token: 7, Err: redlock.ErrLost},
			is{Kind: redlock.AcquireEnded, Token: 7, Rounds: 2, Duration: time.Second})
		// Detached; a renewal comes back after that, and has nothing to be linked to.
		call("detached/1", is{Kind: redlock.AcquireEnded, Token: 8}, is{Kind: redlock.LockDetached, Token: 8, Held: time.Hour},
			is{Kind: redlock.RenewEnded, Token: 8, Duration: time.Minute})
		// Forgotten, and released by Close: a span of that would tell nothing.
		call("closed/1", is{Kind: redlock.AcquireEnded, Token: 9}, is{Kind: redlock.LockForgotten, Token: 9},
			is{Kind: redlock.ReleaseEnded, Token: 9, Err: redlock.ErrClosed})
		// Text that is no UTF-8 would cost an exporter the whole batch.
		call("caf\xe9", is{Kind: redlock.WaitStarted}, is{Kind: redlock.WaitEnded}, is{Kind: redlock.RenewEnded},
			is{Kind: redlock.AcquireEnded, Err: errors.New("node \xe9")})
		// The classes of errors, the more telling first.
		for _, err := range []error{errors.Join(context.Canceled, redlock.ErrHeld), errors.Join(context.DeadlineExceeded, redlock.ErrNoQuorum),
			redlock.ErrClosed, redlock.ErrLost, fmt.Errorf("%w: node a", redlock.ErrNoQuorum), redlock.ErrHeld,
			fmt.Errorf("%w: %w", redlock.ErrNoQuorum, redlock.ErrOverloaded)} {
			call("failed/1", is{Kind: redlock.AcquireEnded, Err: err})
		}
		for _, e := range []redlock.Event{
			{Kind: redlock.NodeDown, Node: "late"}, // told by a Locker that was closed
			{Kind: redlock.NodeAdded, Node: "\xe9"},
			{Kind: redlock.NodeAdded, Node: "empty"}, {Kind: redlock.NodeQuarantined, Node: "empty", Err: errors.New("for 10s")},
			{Kind: redlock.NodeAdded, Node: "back"}, {Kind: redlock.NodeQuarantined, Node: "back"}, {Kind: redlock.NodeSettled, Node: "back"},
			{Kind: redlock.NodeSettled, Node: "back", Err: errors.New("clocks")}, {Kind: redlock.NodeUp, Node: "back"},
			{Kind: redlock.NodeMayEvict, Node: "back"}, {Kind: redlock.ReleaseAbandoned, Node: "back"},
			{Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadStarted}, {Kind: redlock.OverloadEnded},
		} {
			s.observe(s.Context(), e)
		}
		if got := s.text(); got != string(want) {
			s.Errorf("got:\n%s", got)
		}
	}, redlockotel.WithNames(func(lock string) string { return strings.TrimSuffix(lock, "/1") }))
}

// Locks on nodes: one that is taken, waited for, extended and released, one that
// is lost, and nodes that go and come back.
func TestLocker(t *testing.T) {
	bubble(t, func(s *sdk) {
		fleet, ctx := redlocktest.New(s, 3, redlocktest.Piped()), s.request
		open := func() *redlock.Locker {
			l, err := redlock.New(fleet.Clients(), redlock.WithNodeNames("a", "b", "c"), redlock.WithObserver(s.observe))
			s.must(err)
			s.Cleanup(func() { _ = l.Close() })
			return l
		}
		l := open()
		s.must(l.Bootstrap(ctx))
		k, err := l.Lock(ctx, "x", redlock.Meta("host-7"))
		s.must(errors.Join(err, k.Extend(ctx)))
		_, _ = l.TryLock(ctx, "x")
		go l.Do(ctx, "x", func(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return nil })
		s.shows(fmt.Sprintf(`#2 redlock.acquire{redlock.acquire.rounds=1,redlock.lock.name=x,redlock.lock.token=%d} in #1, 0s: Unset ""`, k.Token()),
			`#3 redlock.renew{…name=x…} in #1, 0s, linked to #2: Unset ""`, `#4 redlock.acquire{error.type=held,…name=x} in #1, 0s: Unset ""`,
			"redlock.wait.active{} 1", "redlock.acquire.active{} 1", "redlock.lock.active{} 1", "redlock.renew.duration{} 1 in 0 s")
		s.must(k.Unlock(ctx))
		time.Sleep(time.Second)

		fleet.Node(0).Kill()
		fleet.Node(1).Kill()
		time.Sleep(15 * time.Second)
		// The release and the acquisition of its successor end at the same instant, so their spans come in either order.
		successor := regexp.MustCompile(`(#\d+) redlock.acquire\{redlock.acquire.rounds=2,`).FindStringSubmatch(s.text())
		if successor == nil {
			s.Fatalf("the waiter has no span in\n%s", s.text())
		}
		s.shows(`… redlock.release{…name=x…} in #1, 0s, linked to #2: Unset ""`, "… redlock.wait{…name=x…} in "+successor[1]+", …",
			"… redlock.loss{error.type=lost,…name=x…} in #1, 0s, linked to "+successor[1]+": Error …", "no …"+k.Value()+"…", "no …host-7…",
			"redlock.acquire.duration{} 2 …", "redlock.acquire.duration{error.type=held} 1 …", "redlock.acquire.active{} 0",
			"redlock.wait.duration{} 1 …", "redlock.wait.active{} 0", "redlock.release.duration{} 1 …",
			"redlock.renew.duration{error.type=no_quorum} …", "redlock.lock.active{} 0", "redlock.lock.lost{} 1",
			"redlock.lock.duration{…=released} 1 …", "redlock.lock.duration{…=lost} 1 …",
			"redlock.node.up{…=a} 0", "redlock.node.up{…=b} 0", "redlock.node.up{…=c} 1")

		s.must(errors.Join(fleet.Node(0).Restart(), fleet.Node(1).Restart()))
		s.must(l.Do(ctx, "y", func(context.Context, *redlock.Lock) error { time.Sleep(5 * time.Second); return nil }))
		other := open()
		s.must(l.Close())
		s.shows("redlock.node.up{…=a} 1", "redlock.node.up{…=b} 1", "redlock.node.up{…=c} 1",
			"redlock.node.events{…=down,…=a} …", "redlock.node.events{…=quarantined,…=a} …", "redlock.node.events{…=up,…=a} …")
		s.must(other.Close())
		s.shows("no redlock.node.up…")
	})
}
