package democmd

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// demo is the state of one run. Workers and faults write to it, and the screen reads it. All points in
// time are durations since the start of the run.
type demo struct {
	Command
	// seed is the random seed from which the faults and the choices of the workers are derived.
	seed uint64
	// nodesRunInProcess is true if the demo has started its own nodes. Only such nodes get faults.
	nodesRunInProcess bool
	// fleet holds the nodes that the demo has started in this process. It is nil if the user has given nodes.
	fleet *redlocktest.Fleet
	// dial opens a Locker for each group of the nodes. Tests replace it to run in simulated time.
	dial func(...redlock.Option) (*groups.Groups, error)
	// nodeTimeout is how long a node has to answer a request.
	nodeTimeout time.Duration
	// lockWaitTimeout is how long a worker waits for a lock before it gives up.
	lockWaitTimeout time.Duration
	// workerPauseMultiplier multiplies the pauses of the workers between locks. It is above 1 on a busy machine.
	workerPauseMultiplier time.Duration

	// mu guards all fields below. Methods whose names end in Locked must be called with mu held.
	mu    sync.Mutex
	start time.Time
	// elapsed is the length of the run. It is set when the run ends.
	elapsed time.Duration
	// nodes has the nodes of each group in turn.
	nodes []nodeStatus
	// fleetSize is the number of nodes in each group.
	fleetSize int
	// statusByName holds what the screen shows for each lock name in displayedNames.
	statusByName map[string]*nameStatus
	// events are the most recent lines of the event log.
	events []event
	// quorumLost is true while fewer than a majority of the nodes of some group vote.
	quorumLost bool
	// outageLogged is true if the event log already reports the current outage. An outage begins when a worker
	// fails for lack of a quorum, and ends when an ordinary worker (rolePlain) gets a lock.
	outageLogged bool
	// overlapChecker finds holds of one name that overlap although they must exclude each other.
	overlapChecker *check.Overlap
	// tokenChecker finds fencing tokens that do not increase.
	tokenChecker *check.Tokens
	// alreadyLoggedMessages is the set of messages about violations and quarantines that were already logged. It keeps
	// each of them from being logged twice.
	alreadyLoggedMessages map[string]bool
	stats
}

// nameStatus is what the screen shows for one lock name.
type nameStatus struct {
	// expectedExpiryByWorker maps a worker's number to the time at which that worker expects its lock to expire.
	expectedExpiryByWorker map[int]time.Duration
	// lastWorker is the number of the worker that acquired the name last, or 0 if none has.
	lastWorker   int
	acquisitions int
	lastToken    uint64
}

// event is one line of the event log.
type event struct {
	at      time.Duration
	message display.Span
}

// maxEvents limits the number of log lines kept in memory. The limit is high enough that no line is dropped
// between two redraws of the screen.
const maxEvents = 500

func newDemo(command Command) *demo {
	// The header tells the checkers what to verify: increasing fencing tokens, and mutual exclusion.
	guarantees := history.Header{Tokens: true, Leases: true}
	d := &demo{
		Command:               command,
		seed:                  cli.SeedOrRandom(command.Seed),
		nodesRunInProcess:     len(command.Nodes) == 0,
		lockWaitTimeout:       500 * time.Millisecond,
		workerPauseMultiplier: 1,
		statusByName:          map[string]*nameStatus{},
		overlapChecker:        check.NewOverlap(guarantees),
		tokenChecker:          check.NewTokens(guarantees),
		alreadyLoggedMessages: map[string]bool{},
	}
	for _, name := range displayedNames {
		d.statusByName[name] = &nameStatus{expectedExpiryByWorker: map[int]time.Duration{}}
	}
	return d
}

// startClockWithNodesUp starts the clock of the run, with all the given nodes shown as up.
func (d *demo) startClockWithNodesUp(nodesByGroup ...[]redlock.NodeState) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start = time.Now()
	d.fleetSize = len(nodesByGroup[0])
	for _, n := range slices.Concat(nodesByGroup...) {
		d.nodes = append(d.nodes, nodeStatus{addr: n.Node, condition: conditionUp})
	}
}

// now returns the time since the start of the run, or 0 before the run has started.
func (d *demo) now() time.Duration {
	if d.start.IsZero() {
		return 0
	}
	return time.Since(d.start)
}

// logf adds a line to the event log.
func (d *demo) logf(style display.Style, format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logfLocked(style, format, args...)
}

// logfLocked adds a line to the event log, and drops the oldest lines beyond maxEvents.
func (d *demo) logfLocked(style display.Style, format string, args ...any) {
	kept := d.events[max(0, len(d.events)-maxEvents):]
	d.events = append(kept, event{at: d.now(), message: style.Sprintf(format, args...)})
}

// errorText returns the message of a library error. For embedded nodes it cuts off the list of per-node errors.
// The demo has caused those faults itself, and shows them anyway.
func (d *demo) errorText(err error) string {
	if !d.nodesRunInProcess {
		text, _ := cli.CutBestEffortAdvice(err.Error()) // The demo refuses best effort.
		return text
	}
	summary, _, _ := strings.Cut(err.Error(), ";")
	return summary
}
