package monitoring_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumlock/redlock/internal/test/require"
	redlockprometheus "github.com/quorumlock/redlock/prometheus"
	"github.com/quorumlock/redlock/redlock"
)

// statusEvents are the events that say whether a node votes.
var statusEvents = []redlock.EventKind{redlock.NodeUp, redlock.NodeDown, redlock.NodeQuarantined}

// application is a Locker whose events, log and metrics for the first node are recorded.
type application struct {
	locker   *redlock.Locker
	registry *prometheus.Registry

	mu sync.Mutex
	// node is the name of the first node.
	node string
	// lastEvent and lastLogLine are the latest that said whether the first node votes.
	lastEvent   redlock.Event
	lastLogLine string
}

func (d *deployment) startApplication(t *testing.T) *application {
	app := &application{registry: prometheus.NewRegistry(), lastEvent: redlock.Event{Kind: redlock.NodeUp}}
	metrics := redlockprometheus.New()
	app.registry.MustRegister(metrics)
	observe := func(ctx context.Context, e redlock.Event) {
		metrics.Observe(ctx, e)
		app.observe(e)
	}
	var err error
	app.locker, err = redlock.Open(d.urls, redlock.WithKeyPrefix(d.prefix), redlock.WithNodeTimeout(nodeTimeout),
		redlock.WithObserver(observe), redlock.WithLogger(slog.New(slog.NewTextHandler(app, nil))))
	require.NoError(t, err)
	t.Cleanup(func() { _ = app.locker.Close() })
	if d.needsBootstrap {
		require.EventuallyNoError(t, timeLimit, func() error { return app.locker.ForceBootstrap(t.Context()) })
	}
	return app
}

func (a *application) useLock() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*nodeTimeout)
	defer cancel()
	return a.locker.TryDo(ctx, "orders/42", func(context.Context, *redlock.Lock) error { return nil })
}

// ready calls Ready with a deadline, as a readiness probe does.
func (a *application) ready() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*nodeTimeout)
	defer cancel()
	return a.locker.Ready(ctx)
}

func (a *application) observe(e redlock.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if e.Kind == redlock.NodeAdded && a.node == "" {
		a.node = e.Node
	}
	for _, kind := range statusEvents {
		if e.Kind == kind && e.Node == a.node {
			a.lastEvent = e
		}
	}
}

// Write receives one line of the log.
func (a *application) Write(bytes []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	line := string(bytes)
	for _, kind := range statusEvents {
		if strings.Contains(line, messageOf(kind)) && strings.Contains(line, a.node) {
			a.lastLogLine = line
		}
	}
	return len(bytes), nil
}

func messageOf(kind redlock.EventKind) string { return fmt.Sprintf(`msg="redlock: %s"`, kind) }

// reports returns an error unless the event, the log and the metric all show the given status of the first node.
func (a *application) reports(kind redlock.EventKind, cause string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastEvent.Kind != kind || !strings.Contains(fmt.Sprint(a.lastEvent.Err), cause) {
		return fmt.Errorf("the last event is %q (%v), want %q with %q", a.lastEvent.Kind, a.lastEvent.Err, kind, cause)
	}
	wasNeverDown := a.lastEvent.Node == ""
	isLogged := strings.Contains(a.lastLogLine, messageOf(kind)) && strings.Contains(a.lastLogLine, cause)
	if !wasNeverDown && !isLogged {
		return fmt.Errorf("the last log line is %q, want %q with %q", a.lastLogLine, kind, cause)
	}
	isUp, err := a.isUpInMetricsLocked()
	if err == nil && isUp != (kind == redlock.NodeUp) {
		err = fmt.Errorf("redlock_node_up is %t after %q", isUp, kind)
	}
	return err
}

func (a *application) isUpInMetricsLocked() (bool, error) {
	families, err := a.registry.Gather()
	if err != nil {
		return false, err
	}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if family.GetName() == "redlock_node_up" && metric.GetLabel()[0].GetValue() == a.node {
				return metric.GetGauge().GetValue() == 1, nil
			}
		}
	}
	return false, fmt.Errorf("redlock_node_up has no series for %s", a.node)
}
