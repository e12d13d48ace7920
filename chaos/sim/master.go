package sim

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/model"
	"github.com/quorumlock/redlock/node"
)

// master is one simulated Redis: its data, its clock, and whether it runs.
type master struct {
	w      *world
	number int // from 1
	addr   string
	rate   float64 // of its clock
	offset int64   // of its clock, in ns

	server model.Server
	synced model.Data // what has been fsynced, with everysec
	backup model.Data // the last one
	syncs  int64      // the number of the last fsync

	downs   int    // faults that keep it down
	loses   losses // what it will have lost when it is back
	boot    int    // number of its start, from 1: connections do not outlive it
	stopped bool   // SIGSTOP
	inbox   []*batch
	outbox  []func() // replies that it had made when it was stopped
	cutIn   int      // faults that make requests vanish
	cutOut  int      // … and replies
	slow    time.Duration
	ears    map[string]*ear // subscriptions, by channel
	before  *master         // whose replica it was
}

type losses int

const (
	nothing losses = iota
	unsynced
	sinceBackup
	everything
)

func newMaster(w *world, i int) *master {
	m := &master{w: w, number: i + 1, addr: "node" + strconv.Itoa(i+1) + ":6379", rate: 1, ears: make(map[string]*ear)}
	if len(w.plan.Rates) > 0 {
		m.rate = w.plan.Rates[i]
	}
	// Wall clocks are never quite alike, and need not be.
	apart := w.plan.TTL / 2
	if told(&w.plan) {
		apart = time.Minute
	}
	m.offset = int64((fraction(mix(w.plan.Seed, uint64(i), 1)) - 0.5) * float64(apart))
	m.server = model.Server{Clock: m.clock, Publish: m.publish, Data: model.NewData()}
	m.start()
	m.synced, m.backup = model.NewData(), model.NewData()
	return m
}

// start begins a new process, whose data is another's than before.
func (m *master) start() {
	m.boot++
	m.server.Start(m.name(1))
	m.server.Identity = m.name(2)
}

// name is one that nothing else has.
func (m *master) name(what uint64) string {
	return fmt.Sprintf("%016x", mix(uint64(m.number), uint64(m.boot), uint64(m.w.now()), what))
}

// clock is the master's wall clock, in ns.
func (m *master) clock() int64 {
	return m.w.start.UnixNano() + m.offset + int64(float64(m.w.now())*m.rate) + int64(m.w.slept)
}

// execute has the server do what has arrived.
func (m *master) execute(commands [][]any) []node.Result {
	m.sync()
	answers, admissions := make([]node.Result, len(commands)), m.server.Seen.Admissions
	for i, words := range commands {
		answers[i] = m.server.Do(words)
	}
	if m.server.Seen.Admissions > admissions {
		m.w.note(m, "quarantined")
	}
	return answers
}

// everysec is how often the kernel is told to write the append-only file down.
const everysec = int64(time.Second)

// sync takes note of what the last fsync has written, before anything changes.
func (m *master) sync() {
	if m.w.plan.Persist != "everysec" {
		return
	}
	if n := m.w.now() / everysec; n > m.syncs {
		m.synced, m.syncs = m.server.Data.Clone(), n
	}
}

// kill ends the process. Connections are gone, and what waited in them.
func (m *master) kill(loses losses) {
	m.sync()
	m.downs++
	m.loses = max(m.loses, loses)
	m.w.note(m, "down")
	m.hangUp()
}

// hangUp ends all that a process has to do with others.
func (m *master) hangUp() {
	m.boot++
	m.stopped, m.inbox, m.outbox = false, nil, nil
	for _, l := range m.w.links {
		if l.m == m {
			l.reset()
		}
	}
	m.cutOff(func(*ear) bool { return true })
}

// revive starts it again, with what it has not lost.
func (m *master) revive() {
	if m.downs--; m.downs > 0 {
		return
	}
	switch m.loses {
	case everything:
		m.server.Data = model.NewData()
	case sinceBackup:
		m.server.Data = m.backup.Clone()
	case unsynced:
		m.server.Data = m.synced.Clone()
	}
	m.loses = nothing
	m.start()
	m.server.Promoted = false
	m.synced, m.syncs = m.server.Data.Clone(), m.w.now()/everysec
	m.w.note(m, "up")
}

// kept is what persistence leaves of a kill, and fsynced of a power loss. What
// was written to a file survives its process in the page cache.
func (m *master) kept() losses {
	if m.w.plan.Persist == "everysec" || m.w.plan.Persist == "always" {
		return nothing
	}
	return everything
}

func (m *master) fsynced() losses {
	switch m.w.plan.Persist {
	case "everysec":
		return unsynced
	case "always":
		return nothing
	}
	return everything
}

// proceed continues a stopped master. It executes now what it was sent
// meanwhile: connection by connection, in no certain order of these.
func (m *master) proceed() {
	if !m.stopped {
		return
	}
	m.stopped = false
	inbox, outbox := m.inbox, m.outbox
	m.inbox, m.outbox = nil, nil
	now := m.w.now()
	for _, b := range inbox {
		b.conn.l.at(now+int64(mix(b.draw, uint64(now))%4096)*slots, b.draw, b.arrive)
	}
	for _, reply := range outbox {
		reply()
	}
}

// suffer begins a fault.
func (m *master) suffer(f fault.Fault) {
	switch f.Kind {
	case fault.KillEmpty:
		m.kill(everything)
	case fault.KillKeep:
		m.kill(m.kept())
	case fault.PowerLoss:
		m.kill(m.fsynced())
	case fault.Restore:
		m.kill(sinceBackup)
	case fault.Pause:
		m.stopped = m.downs == 0
	case fault.Slow:
		m.slow += f.By
	case fault.Cut:
		m.cutIn++
		m.cutOut++
	case fault.CutIn:
		m.cutIn++
	case fault.CutOut:
		m.cutOut++
	case fault.Reset:
		for _, l := range m.w.links {
			if l.m == m {
				l.reset()
			}
		}
	case fault.Flush:
		m.sync()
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

// recover ends it.
func (m *master) recover(f fault.Fault) {
	switch f.Kind {
	case fault.KillEmpty, fault.KillKeep, fault.PowerLoss, fault.Restore:
		m.revive()
	case fault.Pause:
		m.proceed()
	case fault.Slow:
		m.slow -= f.By
	case fault.Cut:
		m.cutIn--
		m.cutOut--
	case fault.CutIn:
		m.cutIn--
	case fault.CutOut:
		m.cutOut--
	case fault.Failover:
		m.before.retire()
	}
}
