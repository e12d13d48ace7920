package transport

import "time"

// Requests and releases pile up during an outage, and then leave in large batches. Queues, maps and workers keep the
// size of their greatest load, and their spare room refers to old requests. So a Node trims them after an outage.

// trimDelay is how long after an outage the Node trims its memory. By then the releases of locks with the
// default TTL are no longer repeated.
const trimDelay = 30 * time.Second

// trimSchedule decides when a Node trims its memory. A new failure adds a later trim instead of postponing the scheduled
// one, or a node that fails regularly would never be trimmed. Node.mu guards the schedule.
type trimSchedule struct {
	// timer is nil if no trim is scheduled.
	timer *time.Timer
	// finalTrimAt is trimDelay after the latest failure or recovery.
	finalTrimAt time.Time
}

// extend makes sure that trim is called after trimDelay. trim must call advance to keep the schedule running.
func (s *trimSchedule) extend(trim func()) {
	s.finalTrimAt = time.Now().Add(trimDelay)
	if s.timer == nil {
		s.timer = time.AfterFunc(trimDelay, trim)
	}
}

// advance schedules the next trim, unless this was the final one.
func (s *trimSchedule) advance() {
	if left := time.Until(s.finalTrimAt); left > 0 {
		s.timer.Reset(left)
	} else {
		s.timer = nil
	}
}

// scheduleTrimLocked is called when a batch has failed, and when the server is back.
func (n *Node) scheduleTrimLocked() {
	if !n.closed {
		n.trims.extend(n.trim)
	}
}

func (n *Node) trim() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.trims.advance()
	}
	n.workers.stopIdle()
	n.spareCalls = callPool{}
	n.queues.trim()
	n.callbacks.trim()
	n.ledger.Trim()
}
