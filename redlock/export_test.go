package redlock

import "time"

// StopTimer stops the timer that ends k at Until, as if the scheduler were late.
func StopTimer(k *Lock) { k.h.l.renewals.stop(); k.h.l.ends.stop() }

// NodeTimeout is the node timeout that results from the options.
func (l *Locker) NodeTimeout() time.Duration { return l.cfg.nodeTimeout }

// Held is how many locks the Locker keeps, and Open how many claims may have keys on
// the nodes.
func (l *Locker) Held() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.held) }
func (l *Locker) Open() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.open) }

// Planned is how many renewals and ends are planned.
func (l *Locker) Planned() int { return l.renewals.planned() + l.ends.planned() }

func (s *schedule) planned() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.queue) }

// Saw makes the Locker propose tokens above n, as if its clock were ahead.
func (l *Locker) Saw(n uint64) { l.sees(n) }
