package execcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/claim"
)

// This file tells the user about a data key: a key without an expiry that this library did not write. It blocks the
// lock permanently, so it is reported even to a user who has not asked for progress messages.

// dataKeyHandler is a slog.Handler that passes the library's warning about a data key to the monitor. The
// WaitStarted event is not enough: it reports only the first reason for a wait, which on new nodes is their quarantine.
type dataKeyHandler struct{ monitor *progressMonitor }

// Enabled rejects Info records, such as the one about a stuck holder, because exec has its own progress output.
func (h dataKeyHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}
func (h dataKeyHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h dataKeyHandler) WithGroup(string) slog.Handler      { return h }

func (h dataKeyHandler) Handle(_ context.Context, record slog.Record) error {
	var name string
	var reason error
	for attr := range record.Attrs {
		switch attr.Key {
		case "name":
			name = attr.Value.String()
		case "error":
			reason, _ = attr.Value.Any().(error)
		}
	}
	if errors.Is(reason, claim.ErrDataKey) {
		h.monitor.onDataKey(name)
	}
	return nil
}

// onDataKey records that a data key blocks the named lock.
func (m *progressMonitor) onDataKey(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waitReason = claim.ErrDataKey
	chans.TrySend(m.dataKeyNotices, fmt.Sprintf("waiting for %s: %v", excerpt.Quote(name), claim.ErrDataKey))
}

// startExplainingDataKeys starts a goroutine that tells the user about data keys. No message is sent after stop has
// returned, whereas the library may log at any time.
func (c *Command) startExplainingDataKeys(progress *progressMonitor, notices chan<- string) (stop func()) {
	if c.Quiet || c.Try { // With --try, exec exits soon and its error contains the explanation.
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		sleep(ctx, firstNoticeDelay)
		for ctx.Err() == nil {
			select {
			case notice := <-progress.dataKeyNotices:
				chans.TrySend(notices, notice)
			case <-ctx.Done():
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
