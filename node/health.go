package node

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

const (
	firstProbe = 50 * time.Millisecond
	lastProbe  = time.Second
)

// health says whether a node is left out, as it is after a few batches in a row without an
// answer. Its requests are then answered Unknown at once: they cost no time, and need no release.
// A probe in the background notices when the node is back. Load alone leaves no node out.
type health struct {
	misses    int // batches in a row without an answer
	down      bool
	since     time.Time
	fault     error // why the node is down, as explain returns it
	why       error // the error for callers meanwhile; made once, since there may be thousands
	permanent bool
	told      string        // the beginnings of the faults that Notify was called with
	pause     time.Duration // until the next probe
	probe     *time.Timer
}

// setFault records why the node is down.
func (h *health) setFault(fault error, permanent bool) {
	h.fault, h.permanent = fault, permanent
	h.why = fmt.Errorf("left out since %s: %w", h.since.Format("15:04:05.000"), fault)
}

// failure counts a batch without an answer. The node is left out after three, and at once
// if waiting does not help.
func (r *Redis) failure(err error) {
	h := &r.health
	h.misses++
	fault, permanent := r.explain(err)
	if h.down || (h.misses < tripAt && !permanent) {
		return
	}
	h.down, h.since = true, time.Now()
	h.setFault(fault, permanent)
	h.pause = firstProbe
	r.quarantine = false // the node will say so again when it is back
	r.probeLater()
	r.drop(h.why, permanent)
	r.blame()
}

// blame calls Notify with the fault of a node that is left out: with the first one, and later
// with others that somebody has to correct, as when a node that was down comes back as a
// replica. Each is told once, up to its first number: an expired certificate tells the time.
func (r *Redis) blame() {
	h, text := &r.health, r.health.fault.Error()
	begins := text[:strings.IndexAny(text+"0", "0123456789")]
	if h.told == "" || h.permanent && !strings.Contains(h.told, begins) {
		h.told += begins + "\n"
		r.tell(h.fault)
	}
}

// tell calls Notify after r.mu is released.
func (r *Redis) tell(err error) {
	if r.notify != nil {
		r.ready = append(r.ready, answer{done: func(Reply) { r.notify(r.addr, err) }})
	}
}

// note calls Notify when the node first says that it is in quarantine or evicts keys, and
// when it votes again.
func (r *Redis) note(op Op, reply *Reply) {
	switch {
	case reply.Err == errNew && !r.quarantine:
		r.quarantine = true
		r.tell(errDoubt)
	case reply.Err != nil && !r.quarantine && (errors.Is(reply.Err, ErrQuarantine) || reply.Err == errEvicts):
		r.quarantine = true
		r.tell(reply.Err)
	case r.quarantine && (reply.Vote != quorum.Unknown && (op == Acquire || op == AcquireAll || op == Resume || op == Poll) ||
		reply.Vote == quorum.Granted && (op == Mark || op == Settle)):
		r.quarantine = false // renewals do not prove that: they are granted in quarantine too
		r.tell(nil)
	}
}

func (r *Redis) probeLater() {
	if r.closed {
		return
	}
	if h := &r.health; h.probe == nil {
		h.probe = time.AfterFunc(h.pause, r.probe)
	} else {
		h.probe.Reset(h.pause)
	}
}

// probe checks on a new connection whether a node that was left out is back.
func (r *Redis) probe() {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return
	}
	r.workers.Add(1)
	r.mu.Unlock()
	defer r.workers.Done()

	ctx, cancel := r.connecting(r.ctx)
	defer cancel()
	c, err := r.connect(ctx, nil)
	if err == nil && r.target.Cluster {
		_, err = query(ctx, c, []any{"ping"}) // connect asks a cluster nothing
	}
	var doubt error
	if err == nil && r.rules.Guard {
		answers, _ := query(ctx, c, []any{"get", EpochKey})
		if e, ok := ParseEpoch(fmt.Sprint(answers[0])); ok && !e.CaughtUp {
			doubt = errDoubt
		}
	}

	r.mu.Lock()
	if err != nil || r.closed {
		defer r.deliver()
		if c != nil {
			c.Close(false) // the address may belong to another server by now
		}
		h := &r.health
		if err != nil && !(h.permanent && r.target.TLS && hungUp(err)) { // otherwise the earlier reason is the better one
			h.setFault(r.explain(err))
			r.blame()
		}
		h.pause = min(2*h.pause, lastProbe)
		r.probeLater()
		return
	}
	r.keep(c)
	r.health = health{probe: r.health.probe}
	r.recovered()
	r.quarantine = doubt != nil
	r.tell(doubt)
	r.deliver()
}
