package programs_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/extra/redisotel/v9"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/quorumlock/redlock/internal/test/require"
	redlockotel "github.com/quorumlock/redlock/otel"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// tracing records the spans of an application.
type tracing struct {
	*tracetest.SpanRecorder
	provider *trace.TracerProvider
}

func newTracing() tracing {
	recorder := tracetest.NewSpanRecorder()
	return tracing{SpanRecorder: recorder, provider: trace.NewTracerProvider(trace.WithSpanProcessor(recorder))}
}

func (tr tracing) observerOption(t *testing.T) redlock.Option {
	meters := metric.NewMeterProvider(metric.WithReader(metric.NewManualReader()))
	observe, err := redlockotel.Observer(redlockotel.WithTracerProvider(tr.provider), redlockotel.WithMeterProvider(meters))
	require.NoError(t, err)
	return redlock.WithObserver(observe)
}

// newLocker returns a Locker whose clients are instrumented with redisotel. It runs one lock/unlock cycle to warm up,
// and discards the spans recorded so far.
func (tr tracing) newLocker(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	clients := redlocktest.New(t, 3, redlocktest.Piped()).Clients()
	for _, client := range clients {
		require.NoError(t, redisotel.InstrumentTracing(client, redisotel.WithTracerProvider(tr.provider)))
	}
	locker, err := redlock.New(clients, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locker.Close()) })
	require.NoError(t, locker.Bootstrap(t.Context()))
	require.NoError(t, locker.Do(t.Context(), "first", workFor(0)))
	synctest.Wait()
	tr.Reset()
	return locker
}

func (tr tracing) spanNames() (names []string) {
	for _, span := range tr.Started() {
		names = append(names, span.Name())
	}
	return names
}

func TestIdleLockerStartsNoSpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracing()
		tr.newLocker(t, tr.observerOption(t))
		time.Sleep(5 * time.Minute)
		if names := tr.spanNames(); len(names) > 0 {
			t.Errorf("an idle Locker has started %d spans, the first of which is %q", len(names), names[0])
		}
	})
}

func TestRedisotelSeesTheCommandsOfALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracing()
		require.NoError(t, tr.newLocker(t).Do(t.Context(), "order-1", workFor(time.Second)))
		synctest.Wait()
		commands := 0
		for _, span := range tr.Ended() {
			for _, attribute := range span.Attributes() {
				if attribute.Key == "db.statement" && strings.Contains(attribute.Value.AsString(), "order-1") {
					commands++
				}
			}
		}
		if commands < 6 {
			t.Errorf("%d of the spans %q name the lock, want an acquire and a release for each node", commands,
				tr.spanNames())
		}
	})
}

// Hooks see NOSCRIPT, but only until the servers have cached the scripts.
func TestRedisotelRecordsNoErrorInSteadyUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracing()
		locker := tr.newLocker(t)
		contendAndRenew := func() {
			var callers sync.WaitGroup
			for range 3 {
				callers.Go(func() {
					if err := locker.Do(t.Context(), "order-1", workFor(5*time.Second)); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			time.Sleep(time.Minute)
		}
		contendAndRenew()
		tr.Reset()
		for range 3 {
			contendAndRenew()
		}
		if len(tr.Ended()) == 0 {
			t.Error("no span was recorded")
		}
		for _, span := range tr.Ended() {
			if status := span.Status(); status.Code == codes.Error {
				t.Errorf("%s: %s", span.Name(), status.Description)
			}
		}
	})
}

func TestWithoutHooksAllSpansAreChildrenOfTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracing()
		locker := tr.newLocker(t, redlock.WithoutHooks(), tr.observerOption(t))
		ctx, request := tr.provider.Tracer("test").Start(t.Context(), "request")
		require.NoError(t, locker.Do(ctx, "order-1", workFor(5*time.Second)))
		synctest.Wait()
		want := []string{"request", "redlock.acquire", "redlock.renew", "redlock.release"}
		if got := tr.spanNames(); !slices.Equal(got, want) {
			t.Fatalf("the spans are %q, want %q", got, want)
		}
		for _, span := range tr.Ended() {
			if !span.Parent().Equal(request.SpanContext()) {
				t.Errorf("%s is not a child of the request", span.Name())
			}
		}
	})
}

func TestSpanOfExtendIsAChildOfItsOwnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracing()
		lock, err := redlocktest.NewLocker(t, tr.observerOption(t)).Lock(t.Context(), "order-1")
		require.NoError(t, err)
		ctx, request := tr.provider.Tracer("test").Start(lock.Context(), "request")
		tr.Reset()
		require.NoError(t, lock.Extend(ctx))
		if spans := tr.Ended(); len(spans) != 1 || !spans[0].Parent().Equal(request.SpanContext()) {
			t.Errorf("the spans are %q, want one child of the request", tr.spanNames())
		}
	})
}
