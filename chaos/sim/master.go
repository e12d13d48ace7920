package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/node"
)

// master is one simulated Redis server. A model.Server executes the commands, and master adds what faults act on: a
// wall clock, a disk, a backup, and a process that can be paused or killed. A restart reuses the master, whereas a
// failover creates a new master with the same number.
type master struct {
	network *network
	// number is the node number, from 1.
	number int
	// clockRate is the speed of the wall clock. A correct clock has the rate 1.
	clockRate float64
	// clockOffset is added to the wall clock, in nanoseconds.
	clockOffset int64

	server model.Server
	// synced is the data as of the last fsync under the policy everysec.
	synced model.Data
	// backup is the data as of the last backup.
	backup model.Data
	// lastSyncSecond is the second of the simulation in which the last fsync happened.
	lastSyncSecond int64

	// downFaults counts the active faults that keep the server down.
	downFaults int
	// boot rises whenever the server starts or terminates. A connection works only while boot is unchanged.
	boot int
	// stopped is true while the server is paused, as by SIGSTOP.
	stopped bool
	// onResume holds the work that waits for the end of the pause.
	onResume     []func()
	cuts         cuts
	extraLatency time.Duration
	// mixUpFaults counts the active faults that mix up replies.
	mixUpFaults int
	// subscriptions holds the subscriber of each channel.
	subscriptions map[string]*subscription
	// formerMaster is the master that this one replaced in a failover, or nil.
	formerMaster *master
}

func newMaster(n *network, i int) *master {
	m := &master{network: n, number: i + 1, clockRate: 1, synced: model.NewData(), backup: model.NewData()}
	if len(n.plan.Rates) > 0 {
		m.clockRate = n.plan.Rates[i]
	}
	m.clockOffset = int64((fraction(n.plan.Seed, uint64(i), 1) - 0.5) * float64(clockSkew(n.plan)))
	m.start(model.NewData(), false)
	return m
}

// clockSkew returns how far the wall clocks of the nodes may be apart. Mutual exclusion must not depend on the skew.
// Around a fault the order of waiters does depend on it, so plans that test waiting have nearly equal clocks.
func clockSkew(p fault.Plan) time.Duration {
	switch {
	case p.Calm:
		return 10 * time.Millisecond
	case canRecoverTokens(p):
		return time.Minute
	}
	return p.TTL / 2
}

// start starts a new server process with the given data and a new identity.
func (m *master) start(data model.Data, promoted bool) {
	m.boot++
	m.stopped = false
	m.onResume = nil
	m.subscriptions = make(map[string]*subscription)
	m.server.Clock = m.clock
	m.server.Publish = m.publish
	m.server.Data = data
	m.server.Promoted = promoted
	m.server.Start(m.uniqueID(1))
	m.server.Identity = m.uniqueID(2)
	m.synced = data.Clone()
	m.lastSyncSecond = m.network.now() / fsyncInterval
}

// uniqueID returns an identifier that differs for each node, boot, time and salt.
func (m *master) uniqueID(salt uint64) string {
	return fmt.Sprintf("%016x", mix(uint64(m.number), uint64(m.boot), uint64(m.network.now()), salt))
}

// clock is the master's wall clock, in ns.
func (m *master) clock() int64 {
	return m.network.start.UnixNano() + m.clockOffset + int64(float64(m.network.now())*m.clockRate) + int64(m.network.suspendedFor)
}

// recordState adds a change of the master's state to the history.
func (m *master) recordState(state string) {
	m.network.record(history.Record{Kind: history.Node, Nodes: []int{m.number}, Text: state})
}

// heldKeys lists the keys of the locks whose values begin with prefix.
func (m *master) heldKeys(prefix string) (keys []string) {
	for _, key := range m.server.Held(prefix) {
		keys = append(keys, fmt.Sprintf("%s on node %d", key, m.number))
	}
	return keys
}

// heldKeysExcept is like heldKeys, but omits the keys of the given values.
func (m *master) heldKeysExcept(prefix string, values []string) []string {
	keys := m.heldKeys(prefix)
	for _, value := range values {
		for _, key := range m.heldKeys(value) {
			// A key is listed once for each reader, and only the entry of this value is omitted.
			if i := slices.Index(keys, key); i >= 0 && strings.HasPrefix(value, prefix) {
				keys = slices.Delete(keys, i, i+1)
			}
		}
	}
	return keys
}

// execute runs the commands of a batch, and records it if they start a quarantine.
func (m *master) execute(commands [][]any) []node.Result {
	m.sync()
	answers := make([]node.Result, len(commands))
	admissions := m.server.Stats.Admissions
	for i, words := range commands {
		answers[i] = m.server.Do(words)
	}
	if m.server.Stats.Admissions > admissions {
		m.recordState("quarantined")
	}
	return answers
}

// fsyncInterval is the time between two fsyncs of the append-only file under the policy everysec.
const fsyncInterval = int64(time.Second)

// sync performs the fsync that has become due since the last call, if any. No timer does this, so sync must be called
// before each change of the data.
func (m *master) sync() {
	if n := m.network.now() / fsyncInterval; n > m.lastSyncSecond && m.network.plan.Persist == "everysec" {
		m.synced = m.server.Data.Clone()
		m.lastSyncSecond = n
	}
}

// beginFault applies a fault to the master.
func (m *master) beginFault(f fault.Fault) error {
	injector, found := masterInjectors[f.Kind]
	if !found {
		return nemesis.ErrUnsupported
	}
	m.sync()
	injector.begin(m, f)
	return nil
}

// crash terminates the server, and keeps only the data that survives the fault.
func (m *master) crash(f fault.Fault) {
	m.server.Data = m.survivingData(f.Kind).Clone()
	m.synced = m.server.Data
	m.recordState("down")
	m.terminate()
}

// survivingData returns the data with which the master restarts after a fault. Writes that were not fsynced survive a
// kill in the page cache, but they do not survive a power loss.
func (m *master) survivingData(kind fault.Kind) *model.Data {
	switch persist := m.network.plan.Persist; {
	case kind == fault.Restore:
		return &m.backup
	case kind == fault.KillEmpty, persist != "everysec" && persist != "always":
		return new(model.NewData())
	case kind == fault.PowerLoss && persist == "everysec":
		return &m.synced
	}
	return &m.server.Data
}

// restart starts the server after a crash, unless another fault still keeps it down.
func (m *master) restart(fault.Fault) {
	m.downFaults--
	if m.downFaults == 0 {
		m.start(m.server.Data, false)
		m.recordState("up")
	}
}

func (m *master) pause(fault.Fault) { m.stopped = m.downFaults == 0 }

func (m *master) resume(fault.Fault) {
	for _, run := range m.onResume {
		run()
	}
	m.stopped = false
	m.onResume = nil
}

func (m *master) beginCut(f fault.Fault) { m.cuts.count(f.Kind, 1) }
func (m *master) endCut(f fault.Fault)   { m.cuts.count(f.Kind, -1) }

func (m *master) takeBackup(fault.Fault) {
	m.server.Identity = m.uniqueID(3)
	m.backup = m.server.Data.Clone()
	m.network.recordBackup(m.number, m.backup.LongLockValues())
}

// terminate ends the server process. Its connections break, and the batches that waited in them are dropped.
func (m *master) terminate() {
	m.downFaults++
	m.boot++
	m.stopped, m.onResume = false, nil
	m.eachLink((*link).hangUp)
}

func (m *master) eachLink(do func(*link)) {
	for _, l := range m.network.links {
		if l.master == m {
			do(l)
		}
	}
}

// promote replaces a master by its replica, as Sentinel does. The replica is a different server with a copy of the
// master's current data. Each client switches to it at a random moment within the given time, and uses the former
// master until then. So for a while two servers act as the same node.
func (m *master) promote(within time.Duration) {
	now := m.network.now()
	replica := *m
	replica.formerMaster = m
	m.network.masters[m.number-1] = &replica
	replica.start(m.server.Data.Clone(), true)
	m.eachLink(func(l *link) {
		switchDelay := int64(fraction(m.network.plan.Seed, mix(uint64(l.process.number), l.firstID), uint64(now), 15) * float64(within) * 0.9)
		l.schedule(now+switchDelay, l.id, func() {
			if !l.process.dead() {
				l.hangUp()
				l.master = &replica
			}
		})
	})
}
