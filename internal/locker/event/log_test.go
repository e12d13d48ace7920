package event

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowHandler calls delay before it records a line.
type slowHandler struct {
	slog.Handler
	delay func()

	mu    sync.Mutex
	lines []slog.Record
}

func (h *slowHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h *slowHandler) Handle(_ context.Context, line slog.Record) error {
	h.delay()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, line)
	return nil
}

func (h *slowHandler) written() []slog.Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lines
}

// logLines gives count lines to a new Emitter, whose handler calls delay for each.
func logLines(count int, delay func()) (*Emitter, *slowHandler) {
	handler := &slowHandler{delay: delay}
	emitter := &Emitter{Logger: slog.New(handler)}
	emitter.LogInBackground()
	for range count {
		emitter.Logger.Warn("line")
	}
	return emitter, handler
}

func TestCloseLogWaitsOnlyForALoggerThatWorks(t *testing.T) {
	for name, row := range map[string]struct {
		timePerLine time.Duration
		wantWait    time.Duration
		// wantLines includes the warning about dropped lines.
		wantLines int
	}{
		"healthy": {timePerLine: 10 * time.Millisecond, wantWait: time.Second, wantLines: 100},
		"slow":    {timePerLine: 30 * time.Millisecond, wantWait: flushLimit, wantLines: 100},
		"blocked": {timePerLine: time.Minute, wantWait: stallLimit, wantLines: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			emitter, handler := logLines(100, func() { time.Sleep(row.timePerLine) })
			began := time.Now()
			emitter.CloseLog()
			if waited := time.Since(began); waited != row.wantWait {
				t.Errorf("%s: CloseLog took %v, want %v", name, waited, row.wantWait)
			}
			time.Sleep(2 * time.Hour)
			if got := len(handler.written()); got != row.wantLines {
				t.Errorf("%s: %d lines were written, want %d", name, got, row.wantLines)
			}
		})
	}
}

func TestLinesBeyondTheLimitAreDroppedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		_, handler := logLines(maxWaitingLines+7, func() { <-unblock })
		close(unblock)
		synctest.Wait()

		lines := handler.written()
		warning := lines[len(lines)-1]
		var count string
		warning.Attrs(func(attr slog.Attr) bool {
			count = attr.String()
			return false
		})
		if len(lines) != maxWaitingLines+1 || !strings.Contains(warning.Message, "dropped") || count != "count=7" {
			t.Errorf("%d lines were written, and the last is %q with %s", len(lines), warning.Message, count)
		}
	})
}

// An application may still use a handle long after Close, and the logger may be healthy then.
func TestLineLongAfterCloseLogIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		emitter, handler := logLines(0, func() {})
		emitter.CloseLog()
		time.Sleep(time.Hour)
		emitter.Logger.Warn("late")
		emitter.FlushLog()
		if lines := handler.written(); len(lines) != 1 || lines[0].Message != "late" {
			t.Errorf("the log has %v", lines)
		}
	})
}

// Each Do may flush, so the flushes must neither wait for a blocked logger again nor pile up behind it.
func TestFlushSkipsABlockedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Queue
		unblock := make(chan struct{})
		defer close(unblock)
		queue.Add(func() { <-unblock })
		time.Sleep(stallLimit)
		began := time.Now()
		queue.Flush()
		if waited := time.Since(began); waited != 0 || queue.Len() != 1 {
			t.Errorf("Flush took %v and left %d jobs", waited, queue.Len())
		}
	})
}

func TestIdleQueueCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Queue
		queue.Add(func() {})
		synctest.Wait()
		if n := testing.AllocsPerRun(10, queue.Flush); n > 0 || queue.jobs != nil {
			t.Errorf("Flush makes %v allocations, and the queue keeps its memory: %t", n, queue.jobs != nil)
		}
	})
}
