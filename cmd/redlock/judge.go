package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// examination is what doctor has found. judge makes all of it but the nodes.
type examination struct {
	Verdict   verdictWord `json:"verdict"`
	Text      string      `json:"text"`
	Usable    bool        `json:"usable"` // a majority can vote now
	Voting    int         `json:"voting"`
	Majority  int         `json:"majority"`
	MaxTTL    millis      `json:"max_ttl_ms"`  // of the fleet; 0 if it is new
	Restart   millis      `json:"restart_ms"`  // for how long a node that restarts now does not vote
	NextMayGo bool        `json:"next_may_go"` // another node may be restarted or replaced
	Findings  []finding   `json:"findings"`
	Nodes     []*sight    `json:"nodes"`

	maxTTL  time.Duration // that was asked about; 0 for none
	longest time.Duration // TTL that a lock may have
	timeout time.Duration // that a node has when locks are taken
}

type verdictWord string

const (
	allWell  verdictWord = "ok"
	warned   verdictWord = "ok, with warnings"
	newFleet verdictWord = "new"      // fit, and nobody has taken a lock yet
	degraded verdictWord = "degraded" // a majority votes, and a node has a problem
	waits    verdictWord = "waiting"  // a majority will vote when quarantines are over
	failing  verdictWord = "failing"  // somebody has to act, or no majority ever votes
)

func (v verdictWord) healthy() bool { return v == allWell || v == warned || v == newFleet }

// finding is something to know, and on which nodes it was found; on none if it
// is about all of them together.
type finding struct {
	Severity severity `json:"severity"`
	Nodes    []string `json:"nodes,omitempty"`
	Text     string   `json:"text"`
}

type severity string

const (
	problem severity = "problem"
	warning severity = "warning"
	note    severity = "note"
)

// find adds a finding; what is the same on several nodes is told once.
func (e *examination) find(sev severity, s *sight, format string, args ...any) {
	text := printable(fmt.Sprintf(format, args...))
	switch i := slices.IndexFunc(e.Findings, func(f finding) bool { return f.Text == text && f.Severity == sev }); {
	case s == nil:
		e.Findings = append(e.Findings, finding{sev, nil, text})
	case i < 0:
		e.Findings = append(e.Findings, finding{sev, []string{s.Node}, text})
	default:
		e.Findings[i].Nodes = append(e.Findings[i].Nodes, s.Node)
	}
}

func (e *examination) has(sev severity) bool {
	return slices.ContainsFunc(e.Findings, func(f finding) bool { return f.Severity == sev })
}

// judge looks at each node for itself, at all together, and comes to a verdict.
func (e *examination) judge() {
	e.Findings = []finding{} // [] in JSON
	e.measureRestart()
	for i, s := range e.Nodes {
		e.judgeNode(i, s)
	}
	e.judgeClocks()
	e.judgeFleet()
	e.judgeRestart()
	order := []severity{problem, warning, note}
	slices.SortStableFunc(e.Findings, func(a, b finding) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
	e.conclude()
}

// judgeNode finds what is wrong with node i, and its state.
func (e *examination) judgeNode(i int, s *sight) {
	if !s.Reachable {
		s.State, s.refused = unreachable, errors.Is(s.failed, node.ErrClientConfig)
		if errors.Is(s.failed, node.ErrConfig) || errors.As(s.failed, new(node.ServerError)) { // it answers, and will not do
			s.State = unusable
		}
		e.find(problem, s, "%v", s.failed)
		return
	}
	sound := true
	broken := func(format string, args ...any) {
		sound = false
		e.find(problem, s, format, args...)
	}
	refused := func(format string, args ...any) { // redlock.New and Open return an error, whatever the others say
		s.refused = true
		broken(format, args...)
	}
	switch {
	case s.Role != "" && s.Role != "master":
		broken("is a replica: list its master instead")
	case s.Mode == "cluster":
		broken("is part of a Redis Cluster: use masters that are not clustered, or, in a program, one ClusterClient for the whole cluster as one node")
	case s.Replicas > 0:
		e.find(warning, s, "has a replica: if it is promoted under this address, the new master may not know the last locks. Only a Sentinel client (redis.NewFailoverClient) takes that into account")
	}
	for _, other := range e.Nodes[:i] {
		if s.RunID != "" && other.RunID == s.RunID {
			refused("is the same server as %s (run_id %s): list every master once, or its vote counts twice", other.Node, s.RunID)
			break
		}
	}
	e.judgeVersion(s, broken)
	e.judgeMemory(s, broken)
	if s.noKeys {
		broken("the user %s may not use the keys of locks, or redlock:*: grant ~redlock:* and the names (and give what these begin with as --prefix)", s.User)
	}
	need, wake := s.lacks()
	if len(need) > 0 {
		broken("the user %s has no permission for commands that locks need: ACL SETUSER … %s", s.User, strings.Join(need, " "))
	}
	if len(wake) > 0 {
		e.find(warning, s, "waiters poll: the user %s may not be told when a lock is free: ACL SETUSER … %s", s.User, strings.Join(wake, " "))
	}
	for _, err := range s.refusals {
		broken("%v", err)
	}
	if s.unsafe != nil {
		broken("%v", s.unsafe)
	}
	if s.timed && time.Duration(s.RTT) > e.timeout/2 {
		e.find(warning, s, "takes more than half of the node timeout of %v to answer: raise the timeout (or the TTL) on all clients", e.timeout)
	}
	if s.password && !s.TLS && s.network == "tcp" && !local(s.Node) {
		e.find(warning, s, "the password crosses the network in the clear: use rediss://")
	}
	e.judgeDisk(s)
	e.judgeEpoch(s, refused)
	if !sound {
		s.State = unusable
	}
}

// judgeVersion: the scripts need ZADD GT, and are tested with 7.
func (e *examination) judgeVersion(s *sight, broken func(string, ...any)) {
	var major, minor int
	_, err := fmt.Sscanf(s.Version, "%d.%d", &major, &minor)
	switch {
	case err != nil || s.Server != "Redis":
	case major < 6 || major == 6 && minor < 2:
		broken("Redis %s is too old for the scripts of this library: use 7 or newer, or Valkey", s.Version)
	case major < 7:
		e.find(warning, s, "Redis %s is older than what this library is tested with: use 7 or newer, or Valkey", s.Version)
	}
}

// judgeDisk says what persistence means. It never spares a node its quarantine.
func (e *examination) judgeDisk(s *sight) {
	const quarantine = "after a restart the node is in quarantine, whatever it has kept"
	switch kept := s.disk(); {
	case kept == "none":
		e.find(note, s, "keeps nothing on disk: %s. That is enough", quarantine)
	case kept == "snapshots":
		e.find(note, s, "keeps snapshots (save %s): they are older than the last locks, and cost memory while they are written; %s", s.Disk.Save, quarantine)
	case kept == "aof always":
		e.find(note, s, "keeps every write before it answers (appendfsync always): safe and slow; %s", quarantine)
	case strings.HasPrefix(kept, "aof"):
		e.find(note, s, "keeps a log (%s): a crash may lose the last locks; %s", kept, quarantine)
	}
}

// disk is how the node keeps data, in a word or two; "" if that is not known.
func (s *sight) disk() string {
	switch {
	case s.Disk.AOF == nil:
		return ""
	case *s.Disk.AOF:
		return strings.TrimSpace("aof " + s.Disk.Fsync)
	case !s.Disk.readAs:
		return "" // there may be snapshots
	case s.Disk.Save != "":
		return "snapshots"
	}
	return "none"
}

// judgeEpoch finds the state of a node that has no other fault.
func (e *examination) judgeEpoch(s *sight, refused func(string, ...any)) {
	p := s.Epoch
	if p != nil && e.maxTTL != 0 && time.Duration(p.MaxTTL) != e.maxTTL {
		e.find(problem, s, "is used with a MaxTTL of %v, not of %v: to change it run redlock init --max-ttl %[2]v", time.Duration(p.MaxTTL), e.maxTTL)
		s.refused = s.refused || time.Duration(p.MaxTTL) < e.maxTTL
	}
	switch {
	case p == nil:
		s.State = brandNew
		if slices.ContainsFunc(e.Nodes, func(other *sight) bool { return other.Epoch != nil }) {
			e.find(warning, s, "is empty, and the others are in use: it is new, or lost its data. Its quarantine begins with the next lock")
		}
	case p.N != len(e.Nodes):
		refused("other clients use it as one of %d nodes, and %d are given: all must list the same ones", p.N, len(e.Nodes))
	case !p.Current:
		s.State = restarted
		e.find(warning, s, "has restarted, or lost its data, since it was last used: its quarantine of %v begins with the next lock", time.Duration(e.Restart))
	case p.evicted:
		s.State = restarted
		e.find(warning, s, "has evicted keys, or got an eviction policy, since it was last used: its quarantine of %v begins with the next lock", time.Duration(e.Restart))
	case p.Left > 0 && p.byEviction:
		s.State = inQuarant
		e.find(warning, s, "in quarantine, and votes in %s unless it evicts again: it has evicted keys, or got an eviction policy, and may have forgotten locks", short(time.Duration(p.Left)))
	case p.Left > 0:
		s.State = inQuarant
		e.find(warning, s, "in quarantine, and votes in %s: it is new, or restarted, or lost its data, and may have forgotten locks", short(time.Duration(p.Left)))
	case !p.CaughtUp:
		s.State = catchesUp
		e.find(warning, s, "out of quarantine, and not yet above the tokens of the others: do not restart another node before it is. A running client sees to that within seconds; without one, take any lock")
	default:
		s.State = votes
	}
}

// Offsets of clocks. What a step of that size does to locks is the same whether
// it is the clock of a node or the correction of it.
const (
	clockOff = time.Second
	clockFar = 30 * time.Second
)

// judgeClocks compares the clocks with each other: with this machine's, unless
// most nodes differ from it in the same way.
func (e *examination) judgeClocks() {
	var offsets []time.Duration
	for _, s := range e.Nodes {
		if s.timed {
			offsets = append(offsets, time.Duration(s.ClockOffset))
		}
	}
	if len(offsets) == 0 {
		return
	}
	slices.Sort(offsets)
	middle := offsets[len(offsets)/2]
	if middle.Abs() < clockOff || len(offsets) < 3 {
		middle = 0 // two say nothing of who is right
	} else {
		e.find(warning, nil, "the clock of this machine differs from that of most nodes: they are %s", ahead(middle))
	}
	for _, s := range e.Nodes {
		off := time.Duration(s.ClockOffset) - middle
		if !s.timed || off.Abs()-time.Duration(s.ClockError) < clockOff {
			continue
		}
		sev := when(off.Abs() >= clockFar, problem, warning)
		e.find(sev, s, "its clock is %s: if it is set right by a step while locks are held, they expire at a wrong time. Stop using the node for a MaxTTL, set the clock, and keep it with NTP", ahead(off))
	}
}

func ahead(d time.Duration) string {
	return d.Abs().Round(100*time.Millisecond).String() + when(d > 0, " ahead", " behind")
}

// judgeFleet is about the nodes together.
func (e *examination) judgeFleet() {
	n := len(e.Nodes)
	switch {
	case n < 3:
		e.find(warning, nil, "%d of %d nodes must vote: none may fail. Use three or five", quorum.Majority(n), n)
	case n%2 == 0:
		e.find(warning, nil, "%d nodes bear the loss of %d, as %d nodes do: use %d or %d", n, n-quorum.Majority(n), n-1, n-1, n+1)
	}
	hosts := map[string]int{}
	for _, s := range e.Nodes {
		if host, _, err := net.SplitHostPort(s.Node); err == nil && !local(s.Node) {
			hosts[host]++
		}
	}
	for _, s := range e.Nodes {
		if host, _, _ := net.SplitHostPort(s.Node); hosts[host] > 1 {
			e.find(warning, s, "several nodes are on the host %s, and fail together with it: use a machine for each", host)
		}
	}
}

// local says whether a node is on this machine.
func local(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err != nil || host == "localhost" || net.ParseIP(host).IsLoopback()
}

// conclude counts who votes.
func (e *examination) conclude() {
	n := len(e.Nodes)
	e.Majority = quorum.Majority(n)
	count := map[nodeStatus]int{}
	var left []time.Duration
	for _, s := range e.Nodes {
		count[s.State]++
		if s.State == inQuarant {
			left = append(left, time.Duration(s.Epoch.Left))
		}
	}
	slices.Sort(left)
	e.Voting = count[votes] + count[catchesUp]
	e.Usable = e.Voting >= e.Majority
	fit := e.Voting + count[inQuarant] + count[brandNew] + count[restarted]
	spare := e.Voting - e.Majority
	switch missing := e.Majority - e.Voting; {
	case slices.ContainsFunc(e.Nodes, func(s *sight) bool { return s.refused }):
		e.Verdict = failing
		e.Text = fmt.Sprintf("PROGRAMS REFUSE TO START with these nodes; %d of %d vote, %d must, for those that run", e.Voting, n, e.Majority)
	case e.Usable && e.has(problem):
		e.Verdict = degraded
		e.Text = fmt.Sprintf("locks can be taken, but not all is well: %d of %d nodes vote, %d must, %d more may fail", e.Voting, n, e.Majority, spare)
	case e.Usable:
		e.Verdict = when(e.has(warning), warned, allWell)
		e.Text = fmt.Sprintf("locks can be taken: %d of %d nodes vote, %d must, %d may fail", e.Voting, n, e.Majority, spare)
	case fit < e.Majority:
		e.Verdict = failing
		e.Text = fmt.Sprintf("NO LOCK CAN BE TAKEN: %d of %d nodes vote, %d must, and the others do not get well by waiting", e.Voting, n, e.Majority)
	case count[brandNew] == n:
		e.Verdict = newFleet
		e.Text = fmt.Sprintf("all %d nodes are empty: they are new, or lost their data. The first lock waits for their quarantine, 10s or more; redlock init spares it that, if nobody holds anything", n)
	case missing <= len(left):
		e.Verdict = waits
		e.Text = fmt.Sprintf("no lock can be taken for another %s, until quarantines are over: %d of %d nodes vote, %d must", short(left[missing-1]), e.Voting, n, e.Majority)
	default:
		e.Verdict = waits
		e.Text = fmt.Sprintf("no lock can be taken until a quarantine after the next attempt: %d of %d nodes vote, %d must", e.Voting, n, e.Majority)
	}
}
