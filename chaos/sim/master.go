package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/node"
)

// master is one simulated Redis: its data, its clock, and whether it runs.
type master struct {
	n      *network
	number int     // from 1
	rate   float64 // of its clock
	offset int64   // of its clock, in ns

	server model.Server
	synced model.Data // what has been fsynced, with everysec
	backup model.Data // the last one
	syncs  int64      // the number of the last fsync

	downs   int      // faults that keep it down
	boot    int      // number of its start, from 1: connections do not outlive it
	stopped bool     // SIGSTOP
	later   []func() // what it does when it continues
	cuts    cuts
	slow    time.Duration
	ears    map[string]*ear // subscriptions, by channel
	before  *master         // whose replica it was
}

func newMaster(n *network, i int) *master {
	m := &master{n: n, number: i + 1, rate: 1, synced: model.NewData(), backup: model.NewData()}
	if len(n.plan.Rates) > 0 {
		m.rate = n.plan.Rates[i]
	}
	m.offset = int64((fraction(n.plan.Seed, uint64(i), 1) - 0.5) * float64(clockSkew(n.plan)))
	m.start(model.NewData(), false)
	return m
}

// clockSkew is how far the wall clocks of the nodes may be apart. Exclusion must not depend on that.
// The order of waiters does, near a fault, so the plans that are about waiting have clocks that agree.
func clockSkew(p fault.Plan) time.Duration {
	switch {
	case p.Calm:
		return 10 * time.Millisecond
	case told(p):
		return time.Minute
	}
	return p.TTL / 2
}

// start begins a new process, whose data is another's than before.
func (m *master) start(data model.Data, promoted bool) {
	m.boot++
	m.stopped, m.later, m.ears = false, nil, make(map[string]*ear)
	m.server.Clock, m.server.Publish, m.server.Data, m.server.Promoted = m.clock, m.publish, data, promoted
	m.server.Start(m.name(1))
	m.server.Identity = m.name(2)
	m.synced, m.syncs = data.Clone(), m.n.now()/everysec
}

// name is one that nothing else has.
func (m *master) name(what uint64) string {
	return fmt.Sprintf("%016x", mix(uint64(m.number), uint64(m.boot), uint64(m.n.now()), what))
}

// clock is the master's wall clock, in ns.
func (m *master) clock() int64 {
	return m.n.start.UnixNano() + m.offset + int64(float64(m.n.now())*m.rate) + int64(m.n.slept)
}

// note records a change of its state.
func (m *master) note(state string) {
	m.n.record(history.Record{Kind: history.Node, Nodes: []int{m.number}, Text: state})
}

// held lists the keys that hold locks whose values begin so.
func (m *master) held(prefix string) (keys []string) {
	for _, key := range m.server.Held(prefix) {
		keys = append(keys, fmt.Sprintf("%s on node %d", key, m.number))
	}
	return keys
}

// execute has the server do what has arrived.
func (m *master) execute(commands [][]any) []node.Result {
	m.sync()
	answers, admissions := make([]node.Result, len(commands)), m.server.Seen.Admissions
	for i, words := range commands {
		answers[i] = m.server.Do(words)
	}
	if m.server.Seen.Admissions > admissions {
		m.note("quarantined")
	}
	return answers
}

// everysec is how often the kernel is told to write the append-only file down.
const everysec = int64(time.Second)

// sync takes note of what the last fsync has written, before anything changes.
func (m *master) sync() {
	if n := m.n.now() / everysec; n > m.syncs && m.n.plan.Persist == "everysec" {
		m.synced, m.syncs = m.server.Data.Clone(), n
	}
}

// suffer begins a fault.
func (m *master) suffer(f fault.Fault) {
	m.sync()
	switch f.Kind {
	case fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Restore:
		m.server.Data = m.survives(f.Kind).Clone()
		m.synced = m.server.Data
		m.note("down")
		m.retire()
	case fault.Pause:
		m.stopped = m.downs == 0
	case fault.Slow:
		m.slow += f.By
	case fault.Cut, fault.CutIn, fault.CutOut:
		m.cuts.count(f.Kind, 1)
	case fault.Reset:
		m.eachLink((*link).reset)
	case fault.Flush:
		m.server.Data = model.NewData()
	case fault.ScriptFlush:
		m.server.FlushScripts()
	case fault.Backup:
		m.server.Identity, m.backup = m.name(3), m.server.Data.Clone()
	case fault.Jump:
		m.offset += int64(f.By)
	case fault.Failover:
		m.promote(f.For)
	}
}

// survives is the data that it comes back with. What was written to a file outlives its process in the page cache.
func (m *master) survives(kind fault.Kind) *model.Data {
	switch persist := m.n.plan.Persist; {
	case kind == fault.Restore:
		return &m.backup
	case kind == fault.KillEmpty, persist != "everysec" && persist != "always":
		return new(model.NewData())
	case kind == fault.PowerLoss && persist == "everysec":
		return &m.synced
	}
	return &m.server.Data
}

// recover ends a fault.
func (m *master) recover(f fault.Fault) {
	switch f.Kind {
	case fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Restore:
		if m.downs--; m.downs == 0 {
			m.start(m.server.Data, false)
			m.note("up")
		}
	case fault.Pause:
		for _, run := range m.later {
			run()
		}
		m.stopped, m.later = false, nil
	case fault.Slow:
		m.slow -= f.By
	case fault.Cut, fault.CutIn, fault.CutOut:
		m.cuts.count(f.Kind, -1)
	case fault.Failover:
		m.before.retire()
	}
}

// retire ends the process. Connections are gone, and what waited in them.
func (m *master) retire() {
	m.downs++
	m.boot++
	m.stopped, m.later = false, nil
	m.eachLink((*link).hangUp)
}

func (m *master) eachLink(do func(*link)) {
	for _, l := range m.n.links {
		if l.m == m {
			do(l)
		}
	}
}

// promote puts the replica of a master in its place, as a Sentinel does. That has what it had
// been sent, and is another server. Clients hear of it one after the other, and until then the
// master before it serves them: for a time the node is there twice.
func (m *master) promote(within time.Duration) {
	heir, now := *m, m.n.now()
	heir.before, m.n.masters[m.number-1] = m, &heir
	heir.start(m.server.Data.Clone(), true)
	m.eachLink(func(l *link) {
		hears := int64(fraction(m.n.plan.Seed, mix(uint64(l.p.number), l.first), uint64(now), 15) * float64(within) * 0.9)
		l.at(now+hears, l.id, func() {
			if !l.p.dead() {
				l.hangUp()
				l.m = &heir
			}
		})
	})
}
