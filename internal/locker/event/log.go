package event

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// maxWaitingLines bounds the memory that a blocked logger can cost. It is large, because a healthy logger falls
	// behind too when thousands of locks are lost at once.
	maxWaitingLines = 65536

	// writingTimeAfterClose is how long a slow logger still gets the lines of a closed Locker.
	writingTimeAfterClose = 5 * time.Second
)

// backgroundLog passes lines to the user's handler on a goroutine of its own. Most lines come from the goroutines
// that talk to the nodes. If a full pipe blocked one of those, its node would get no renewals.
type backgroundLog struct {
	lines Queue
	// dropped counts the lines that were not written, and that no warning has mentioned yet.
	dropped atomic.Int64
	// dropAt is when the lines that still wait are dropped. It is nil until CloseLog is called.
	dropAt atomic.Pointer[time.Time]
}

// add has the handler write a line, unless too many are waiting.
func (l *backgroundLog) add(handler slog.Handler, line slog.Record) {
	if l.lines.Len() >= maxWaitingLines {
		l.dropLine(handler)
		return
	}
	l.lines.Add(func() {
		if l.isTooLate(line.Time) {
			l.dropLine(handler)
		} else {
			_ = handler.Handle(context.Background(), line)
		}
	})
}

// isTooLate reports whether a line was still waiting when the time for writing after CloseLog ran out.
func (l *backgroundLog) isTooLate(loggedAt time.Time) bool {
	dropAt := l.dropAt.Load()
	return dropAt != nil && loggedAt.Before(*dropAt) && time.Now().After(*dropAt)
}

func (l *backgroundLog) dropLine(handler slog.Handler) {
	if isFirst := l.dropped.Add(1) == 1; isFirst {
		l.lines.Add(func() { l.warnOfDroppedLines(handler) })
	}
}

func (l *backgroundLog) warnOfDroppedLines(handler slog.Handler) {
	warning := slog.NewRecord(time.Now(), slog.LevelWarn,
		"redlock: log records dropped because the logger was too slow", 0)
	warning.AddAttrs(slog.Int64("count", l.dropped.Swap(0)))
	_ = handler.Handle(context.Background(), warning)
}

// backgroundHandler is the slog.Handler that writes to a backgroundLog. It passes no context on. A line may be written
// after its call has returned, when a framework has given that call's context to another request.
type backgroundHandler struct {
	slog.Handler
	log *backgroundLog
}

func (h backgroundHandler) Enabled(_ context.Context, level slog.Level) bool {
	return h.Handler.Enabled(context.Background(), level)
}

func (h backgroundHandler) Handle(_ context.Context, line slog.Record) error {
	h.log.add(h.Handler, line.Clone())
	return nil
}

func (h backgroundHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return backgroundHandler{Handler: h.Handler.WithAttrs(attrs), log: h.log}
}

func (h backgroundHandler) WithGroup(name string) slog.Handler {
	return backgroundHandler{Handler: h.Handler.WithGroup(name), log: h.log}
}

// LogInBackground replaces the Logger by one that never blocks. It must be called once, before the Emitter is used.
func (m *Emitter) LogInBackground() {
	m.log = new(backgroundLog)
	m.Logger = slog.New(backgroundHandler{Handler: m.Logger.Handler(), log: m.log})
}

// FlushLog waits until the lines so far are written, as far as [Queue.Flush] does. It is for moments after which an
// application may exit.
func (m *Emitter) FlushLog() { m.log.lines.Flush() }

// CloseLog is FlushLog for a Locker that is closed. It also limits how long a slow logger keeps a goroutine running.
func (m *Emitter) CloseLog() {
	m.log.dropAt.Store(new(time.Now().Add(writingTimeAfterClose)))
	m.FlushLog()
}
