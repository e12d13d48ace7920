package protocol

import (
	"context"
	"sync"
	"time"
)

// MaxTimeout is the longest timeout that is used. It stands for any longer one, whose multiples could overflow.
const MaxTimeout = 10 * 365 * 24 * time.Hour

// StallTimeout lets the requests of one broadcast wait for a silent node beyond the node timeout, for as long as the
// broadcast cannot do without that node (R7). The broadcast ends it when a majority has voted or the outcome is
// known. A request without a StallTimeout gets only the node timeout.
type StallTimeout struct {
	// Limit is the longest time that a request may wait. It must not change once a request has been sent.
	Limit time.Duration
	// Context, if set, ends the StallTimeout when it is cancelled. It must not change either. It is watched only once a
	// request has outlasted its node timeout, so that it costs nothing while the nodes answer.
	Context context.Context

	// mu guards the fields below.
	mu    sync.Mutex
	ended bool
	// onEnd has a callback for each request that has outlasted its node timeout.
	onEnd []func()
	// stopWatchingContext is nil unless Context is watched.
	stopWatchingContext func() bool
}

// Lasts returns true until End is called. It returns false for a nil StallTimeout.
func (p *StallTimeout) Lasts() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.ended
}

// NotifyOfEnd has End call onEnd in a new goroutine. It returns false, and does nothing, if the StallTimeout has ended.
func (p *StallTimeout) NotifyOfEnd(onEnd func()) (lasts bool) {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return false
	}
	p.onEnd = append(p.onEnd, onEnd)
	if p.Context != nil && p.stopWatchingContext == nil {
		p.stopWatchingContext = context.AfterFunc(p.Context, p.End)
	}
	return true
}

// End brings the node timeout back into force. It never blocks, so the caller may hold any mutex.
func (p *StallTimeout) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	for _, onEnd := range p.onEnd {
		go onEnd()
	}
	p.onEnd = nil
	if p.stopWatchingContext != nil {
		p.stopWatchingContext()
	}
}
