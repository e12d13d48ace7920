package schedule_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

const (
	jobName      = "report"
	recordPrefix = jobName + "/due/"
)

// deployment runs one job on simulated hosts, and records its starts and log messages. Set its first fields before
// starting a host.
type deployment struct {
	*testing.T
	schedule      schedule.Schedule
	job           schedule.Job
	options       []schedule.Option
	lockerOptions []redlock.Option
	// onStep is called when a host has completed a step for the lock with the given name, before the host continues.
	onStep func(h *host, completed step, lockName string)

	fleet *redlocktest.Fleet
	began time.Time
	hosts []*host

	mu       sync.Mutex
	starts   []*start
	messages []message
	overlaps int
}

// step is a point on the way to starting a run.
type step string

const (
	becameFirst  step = "becoming first"
	lockedJob    step = "locking the job"
	lockedRecord step = "locking the record"
	wroteRecord  step = "writing the record"
)

type start struct {
	schedule.Occurrence
	host *host
	at   time.Time
	// endedAt is zero while the job runs.
	endedAt time.Time
	err     error
}

type message struct {
	host    *host
	text    string
	at, due time.Time
	cause   string
}

// simulate runs a scenario in a synctest bubble. The scenario begins 30 s after midnight, with a job that is due every
// minute.
func simulate(t *testing.T, nodeCount int, scenario func(d *deployment)) {
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{
			T:        t,
			schedule: schedule.Every(time.Minute),
			job:      takes(0),
			onStep:   func(*host, step, string) {},
			fleet:    redlocktest.New(t, nodeCount, redlocktest.Piped()),
			began:    time.Now().UTC(),
		}
		require.NoError(t, d.fleet.Locker(t).Close()) // The first Locker bootstraps the nodes.
		for _, node := range d.fleet.Nodes() {
			node.Delay(time.Millisecond)
		}
		d.sleepUntil(30 * time.Second)
		defer d.stopHosts()
		scenario(d)
		require.Equal(t, "overlapping runs", d.overlapCount(), 0)
	})
}

// takes returns a job that works for the given time, unless it is cancelled.
func takes(duration time.Duration) schedule.Job {
	return func(ctx context.Context, _ schedule.Occurrence) error {
		select {
		case <-time.After(duration):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (d *deployment) sleepUntil(elapsed time.Duration) { time.Sleep(time.Until(d.began.Add(elapsed))) }

func (d *deployment) startHost() *host { return d.startProgram(0, d.runPackage) }

func (d *deployment) startHosts(count int) (hosts []*host) {
	for range count {
		hosts = append(hosts, d.startHost())
	}
	return hosts
}

// program runs the deployment's job on a host until ctx is cancelled.
type program func(ctx context.Context, h *host, job schedule.Job) error

func (d *deployment) runPackage(ctx context.Context, h *host, job schedule.Job) error {
	logger := slog.New(&recorder{deployment: d, host: h})
	options := append([]schedule.Option{schedule.WithClock(h.now), schedule.WithLogger(logger)}, d.options...)
	return schedule.Run(ctx, h.locker, jobName, d.schedule, job, options...)
}

func (d *deployment) startProgram(clockOffset time.Duration, run program) *host {
	ctx, stop := context.WithCancel(context.Background())
	h := &host{clockOffset: clockOffset, serving: ctx, stop: stop, done: make(chan struct{})}
	var clients []redis.UniversalClient
	for _, node := range d.fleet.Nodes() {
		clients = append(clients, h.connect(node.Options()))
	}
	observer := redlock.WithObserver(func(_ context.Context, event redlock.Event) {
		switch {
		case event.Err != nil:
		case event.Kind == redlock.AcquireEnded && event.Name == jobName:
			d.onStep(h, lockedJob, event.Name)
		case event.Kind == redlock.AcquireEnded && strings.HasPrefix(event.Name, recordPrefix):
			d.onStep(h, lockedRecord, event.Name)
		case event.Kind == redlock.ReleaseEnded && strings.HasPrefix(event.Name, recordPrefix):
			d.onStep(h, wroteRecord, event.Name)
		case event.Kind == redlock.ReleaseEnded && strings.HasPrefix(event.Name, jobName+"/first/"):
			d.onStep(h, becameFirst, event.Name)
		}
	})
	locker, err := redlock.New(clients, append(slices.Clone(d.lockerOptions), observer)...)
	require.NoError(d, err)
	h.locker = locker

	h.number = len(d.hosts)
	d.hosts = append(d.hosts, h)
	go func() {
		defer close(h.done)
		if err := run(ctx, h, d.recordedJob(h)); err != nil {
			d.Errorf("host %d: %v", h.number, err)
		}
		_ = locker.Close() // A host without a network cannot release its locks.
		for _, client := range clients {
			client.Close()
		}
	}()
	synctest.Wait() // The program must read its start time before the test can suspend it.
	return h
}

func (d *deployment) stopHosts() {
	for _, h := range d.hosts {
		h.recover()
		h.stop()
	}
	for _, h := range d.hosts {
		<-h.done
	}
}

func (d *deployment) recordedJob(h *host) schedule.Job {
	return func(ctx context.Context, run schedule.Occurrence) (err error) {
		if h.hasCrashed() {
			return nil
		}
		started := &start{Occurrence: run, host: h, at: time.Now()}
		d.mu.Lock()
		if slices.ContainsFunc(d.starts, (*start).isEntitledToRun) {
			d.overlaps++
		}
		d.starts = append(d.starts, started)
		d.mu.Unlock()
		defer func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			started.endedAt = time.Now()
			started.err = err
		}()
		return d.job(ctx, run)
	}
}

func (s *start) isEntitledToRun() bool { return s.endedAt.IsZero() && s.Lock.Err() == nil }

func (d *deployment) overlapCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.overlaps
}

// requireRuns checks the due times that have started, as multiples of unit since midnight.
func (d *deployment) requireRuns(unit time.Duration, want ...int) {
	d.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	var got []int
	for _, started := range d.starts {
		got = append(got, int(started.Due.Sub(d.began)/unit))
	}
	require.Equal(d, "runs", fmt.Sprint(got), fmt.Sprint(want))
}

// lastStart returns the latest run.
func (d *deployment) lastStart() start {
	d.mu.Lock()
	defer d.mu.Unlock()
	return *d.starts[len(d.starts)-1]
}

// requireMessages checks that the log has one message for each prefix. A message is formatted as "due text: cause".
func (d *deployment) requireMessages(prefixes ...string) {
	d.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	var lines []string
	for _, m := range d.messages {
		lines = append(lines, fmt.Sprintf("%s %s: %v", m.due.Format(time.TimeOnly), m.text, m.cause))
	}
	if !slices.EqualFunc(lines, prefixes, strings.HasPrefix) {
		d.Fatalf("the log has:\n%s\nwant:\n%s", strings.Join(lines, "\n"), strings.Join(prefixes, "\n"))
	}
}

// recorder is a slog.Handler that adds a host's messages to the deployment.
type recorder struct {
	slog.Handler
	deployment *deployment
	host       *host
}

func (*recorder) Enabled(context.Context, slog.Level) bool { return true }

func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	if r.host.hasCrashed() {
		return nil
	}
	attributes := map[string]slog.Value{}
	record.Attrs(func(attribute slog.Attr) bool {
		attributes[attribute.Key] = attribute.Value
		return true
	})
	if attributes["job"].String() != jobName {
		r.deployment.Errorf("%q does not name the job", record.Message)
	}
	m := message{host: r.host, text: record.Message, at: time.Now(), due: attributes["due"].Time()}
	m.cause = attributes["cause"].String()
	r.deployment.mu.Lock()
	defer r.deployment.mu.Unlock()
	r.deployment.messages = append(r.deployment.messages, m)
	return nil
}
