package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

const (
	firstNews = time.Second      // a shorter wait is not explained
	nextNews  = 10 * time.Second // when somebody else may hold the lock
)

// await knows what the nodes said, and says what exec waits for.
type await struct {
	notices chan<- string // is nil if nobody wants to know
	renewed chan struct{} // is ready after each renewal

	mu      sync.Mutex
	why     error // what the first round came to
	renewal error // what the last renewal came to
}

// heard is the observer of the Locker.
func (w *await) heard(_ context.Context, e redlock.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch e.Kind {
	case redlock.WaitStarted:
		w.why = e.Err
	case redlock.RenewEnded:
		w.renewal = e.Err
		offer(w.renewed, struct{}{})
	}
}

// renewalError is why the last renewal failed, or nil.
func (w *await) renewalError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.renewal
}

// begin looks from time to time. Once the function that it returns was called,
// it says nothing more.
func (w *await) begin(c *execCmd, l *redlock.Locker) (end func()) {
	if w.notices == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		told := ""
		for workload.Idle(ctx, firstNews); ctx.Err() == nil; workload.Idle(ctx, nextNews) {
			who := c.holder(l)
			w.mu.Lock()
			if who == "" && w.why != nil {
				who = bare(w.why)
			}
			if ctx.Err() == nil && who != told {
				w.say("waiting for %s: %s", quoted(c.Name), who)
				told = who
			}
			w.mu.Unlock()
		}
	}()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		cancel()
	}
}

func (w *await) say(format string, args ...any) {
	offer(w.notices, fmt.Sprintf(format, args...))
}

// holder says who is in the way, or returns "" if nobody is known to be.
func (c *execCmd) holder(l *redlock.Locker) string {
	if len(c.Name) > 1 || c.Permits != nil {
		who := c.holders(l)
		return when(who == "", "", "held by "+who)
	}
	s, _ := (&inspectCmd{Name: c.Name[0], fleetFlags: c.fleetFlags}).seeLock(l)
	switch {
	case len(s.Readers) > 0:
		return "shared by " + readers(s.state.Readers)
	case !s.Held:
		return ""
	}
	return "held by " + cmp.Or(s.Holder, "another")
}

// holders is what the nodes know of who has what was refused.
func (c *execCmd) holders(l *redlock.Locker) string {
	var states []redlock.State
	if c.Permits != nil {
		states, _ = l.Semaphore(c.Name[0], *c.Permits).Inspect(context.Background())
	} else {
		for _, name := range c.Name {
			s, _ := l.Inspect(context.Background(), name)
			states = append(states, s)
		}
	}
	var who []string
	for _, s := range states {
		switch {
		case s.Held && s.Meta != "":
			who = append(who, s.Meta)
		case len(s.Readers) > 0:
			who = append(who, readers(s.Readers))
		}
	}
	return strings.Join(who, ", ")
}

// inWords is a time that somebody may have waited.
func inWords(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", max(0, int(d.Seconds())))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h", int(d.Hours()))
}
