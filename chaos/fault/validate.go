package fault

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Plan limits, chosen to keep running time and memory use practical on a typical machine.
const (
	// MaxPlanSize is the maximum size of a plan in bytes.
	MaxPlanSize = 1 << 20
	// MaxLineSize is the maximum length of a line in bytes.
	MaxLineSize = 4 << 10
	MaxNodes    = 200
	MaxClients  = 1000
	// MaxProcesses is the maximum number of clients on the processes tier, where each client is a separate process.
	MaxProcesses = 100
	MaxNames     = 1000
	MaxPermits   = 1000
	MaxFaults    = 10_000
	// MinClusterNodes and MaxClusterNodes limit the number of nodes on the cluster tier, where each node requires two
	// servers.
	MinClusterNodes, MaxClusterNodes = 3, 9
	// MaxLoad is the maximum load of a plan, calculated as nodes * clients * duration / TTL.
	MaxLoad = 1_000_000
	// MaxSimLoad is the maximum load on the sim tier, which treats a plan that runs for several minutes as hung.
	MaxSimLoad = 100_000
	// MaxStackLoad is the maximum load on the stack tier, whose embedded nodes are slower than simulated nodes.
	MaxStackLoad = 20_000
	// MaxTTLRatio limits all other TTLs and the quarantine duration, as a multiple of Plan.TTL.
	MaxTTLRatio = 1000

	ShortestTTL = time.Millisecond
	LongestTTL  = 24 * time.Hour
	// MaxDuration limits a plan's Duration, Rest and Patience, as well as all times and durations in its faults.
	MaxDuration = 30 * 24 * time.Hour

	minRate, maxRate = 0.01, 100
	// maxTierSize is the maximum length of a tier's name in bytes.
	maxTierSize = 64
	// maxProblems is the maximum number of validation errors that are reported for a plan.
	maxProblems = 10
)

// persistenceModes lists the valid values of Plan.Persist, which may also be empty.
var persistenceModes = []string{"none", "everysec", "always"}

// problems collects the validation errors of a plan, up to maxProblems.
type problems []error

func (list *problems) add(format string, args ...any) {
	if len(*list) < maxProblems {
		*list = append(*list, fmt.Errorf("plan: "+format, args...))
	}
}

// checkRange adds a problem unless value is within [low, high]. NaN is outside every range.
func checkRange[T int | float64 | time.Duration](list *problems, what string, value, low, high T) {
	if !(value >= low && value <= high) {
		list.add("%s %v: must be between %v and %v", what, value, low, high)
	}
}

// validate checks a plan before it is run, and joins the problems that it finds into one error.
func (p *Plan) validate() error {
	var list problems
	p.validateStrings(&list)
	p.validateBasics(&list)
	p.validateCounts(&list)
	p.validateTimes(&list)
	p.validateCluster(&list)
	p.validateSentinel(&list)
	p.validateMaintenance(&list)
	p.validateLeases(&list)
	p.validateRoutine(&list)
	p.validateHold(&list)
	p.validateFeatures(&list)
	p.validateStack(&list)
	for _, f := range p.Faults {
		p.validateFault(&list, f)
	}
	return errors.Join(list...)
}

// validateRecorded checks the plan that is stored in a history. It enforces only what the checkers require.
func (p *Plan) validateRecorded() error {
	var list problems
	p.validateBasics(&list)
	if p.Clients < 1 || p.TTL <= 0 || p.Duration <= 0 {
		list.add("clients %d, ttl %v and duration %v must all be positive", p.Clients, p.TTL, p.Duration)
	}
	return errors.Join(list...)
}

// validateBasics checks the fields that both the tiers and the checkers rely on.
func (p *Plan) validateBasics(list *problems) {
	if !slices.Contains(Works(), p.Work) {
		list.add("work %.64q: must be one of %s, or omitted for exclusive locks", p.Work, strings.Join(Works()[1:], ", "))
	}
	checkRange(list, "nodes", p.Nodes, 1, MaxNodes)
	checkRange(list, "names", p.Names, 1, MaxNames)
	if !(p.Drift >= 0 && p.Drift < 1) {
		list.add("drift %v: must be at least 0 and less than 1", p.Drift)
	}
	if len(p.Faults) > MaxFaults {
		list.add("%d faults: the maximum is %d", len(p.Faults), MaxFaults)
	}
	if len(p.TTLs) > MaxClients {
		list.add("%d ttls: the maximum is %d", len(p.TTLs), MaxClients)
	}
}

func (p *Plan) validateStrings(list *problems) {
	// Applications can register their own tiers, so only the code that runs the plan can reject an unknown tier.
	if len(p.Tier) > maxTierSize || strings.ContainsFunc(p.Tier, unicode.IsControl) {
		list.add("tier %.64q: must be a name of at most %d bytes, without control characters", p.Tier, maxTierSize)
	}
	if p.Persist != "" && !slices.Contains(persistenceModes, p.Persist) {
		list.add("persist %.64q: must be one of %s", p.Persist, strings.Join(persistenceModes, ", "))
	}
}

func (p *Plan) validateCounts(list *problems) {
	maxClients := MaxClients
	if p.Tier == "processes" {
		maxClients = MaxProcesses
	}
	checkRange(list, "clients", p.Clients, 1, maxClients)
	checkRange(list, "share", p.Share, 0, MaxClients)
	checkRange(list, "permits", p.Permits, 0, MaxPermits)
	if len(p.Rates) > 0 && len(p.Rates) != p.Nodes {
		list.add("%d rates for %d nodes: specify one rate per node", len(p.Rates), p.Nodes)
	}
}

func (p *Plan) validateTimes(list *problems) {
	for _, rate := range p.Rates {
		checkRange(list, "rates", rate, minRate, maxRate)
	}
	checkRange(list, "duration", p.Duration, time.Millisecond, MaxDuration)
	checkRange(list, "patience", p.Patience, 0, MaxDuration)
	checkRange(list, "rest", p.Rest, 0, MaxDuration)
	checkRange(list, "ttl", p.TTL, ShortestTTL, LongestTTL)
	if p.TTL < ShortestTTL || p.TTL > LongestTTL {
		// The remaining limits are multiples of the TTL, so they need a valid TTL.
		return
	}
	checkRange(list, "maxttl", p.MaxTTL, 0, MaxTTLRatio*p.TTL)
	checkRange(list, "minquarantine", p.MinQuarantine, 0, MaxTTLRatio*p.TTL)
	for _, ttl := range p.TTLs {
		checkRange(list, "ttls", ttl, p.TTL, MaxTTLRatio*p.TTL)
	}
	if len(p.TTLs) > 0 && p.Tier != "sim" && p.Tier != "stack" {
		list.add("the ttls field is supported only on the sim and stack tiers")
	}
	p.validateLongTTL(list)
	p.validateLoad(list)
}

func (p *Plan) validateLongTTL(list *problems) {
	if p.LongTTL == 0 {
		return
	}
	if p.LongTTL <= p.Longest() || p.LongTTL > MaxTTLRatio*p.TTL {
		list.add("longttl %v: must be above the MaxTTL of %v and at most %v", p.LongTTL, p.Longest(), MaxTTLRatio*p.TTL)
	}
	maintainsReplicas := p.Work == MaintenanceWork && (p.Tier == "cluster" || p.Tier == "sentinel")
	if p.Tier != "sim" && p.Tier != "stack" && !maintainsReplicas {
		list.add("longttl is supported only on the sim and stack tiers, or with \"work %s\" on the cluster and sentinel tiers",
			MaintenanceWork)
	}
	if p.Clients <= ShortClients {
		list.add("longttl requires more than %d clients, because the first %[1]d use the regular ttl", ShortClients)
	}
	if len(p.TTLs) > 0 || p.Work == LeaderWork {
		list.add("longttl cannot be combined with ttls or \"work %s\"", LeaderWork)
	}
}

func (p *Plan) validateLeases(list *problems) {
	if !p.Leases {
		return
	}
	if p.LongTTL == 0 {
		list.add("the leases field requires longttl, which sets the lease duration")
	}
	if !slices.Contains(leaseWorkloads, p.Work) {
		list.add("the leases field requires exclusive locks or one of these workloads: %s", strings.Join(leaseWorkloads[1:], ", "))
	}
}

// validateRoutine rejects Routine on the real-time tiers, which would not check it. Only a simulation can rule out
// that an overloaded machine caused the loss of a lock.
func (p *Plan) validateRoutine(list *problems) {
	if p.Routine && p.Tier != "sim" && p.Tier != "stack" {
		list.add("the routine field is supported only on the sim and stack tiers; use \"work %s\" on other tiers", MaintenanceWork)
	}
}

func (p *Plan) validateHold(list *problems) {
	checkRange(list, "hold", p.Hold, 0, MaxDuration)
	if p.Hold > 0 && (p.Tier != "nodes" || p.Work != "" || p.Names != 1) {
		list.add("hold requires \"tier nodes\" and \"names 1\", and cannot be combined with the work field")
	}
}

func (p *Plan) validateFeatures(list *problems) {
	if len(p.Features) == 0 {
		return
	}
	for _, f := range p.Features {
		if !slices.Contains(Features(), f) {
			list.add("features %.64q: each must be one of %s", f, format(Features()))
		}
	}
	if p.Tier != "sim" && p.Tier != "stack" {
		list.add("features are supported only on the sim and stack tiers")
	}
	if p.Work == LeaderWork || p.Work == MaintenanceWork {
		list.add("features cannot be combined with \"work %s\"", p.Work)
	}
}

// validateStack checks the fields that need the real Lua scripts of the stack tier.
func (p *Plan) validateStack(list *problems) {
	if p.Tier != "stack" && (p.Namespace != "" || p.Eviction != "") {
		list.add("namespace and eviction are supported only on the stack tier")
	}
	if p.Eviction != "" && p.Eviction != VolatileEviction && p.Eviction != AllKeysEviction {
		list.add("eviction %.64q: must be %s or %s", p.Eviction, VolatileEviction, AllKeysEviction)
	}
}

func (p *Plan) validateMaintenance(list *problems) {
	if p.Work != MaintenanceWork {
		if p.MaxPause != 0 {
			list.add("maxpause requires \"work %s\"", MaintenanceWork)
		}
		return
	}
	if p.MaxPause <= 0 || p.MaxPause >= p.Duration {
		list.add("maxpause %v: \"work %s\" requires a limit on how long acquisitions may pause,"+
			" which must be positive and less than the duration",
			p.MaxPause, MaintenanceWork)
	}
	if p.Clients <= ShortClients {
		list.add("\"work %s\" requires more than %d clients, because %[2]d of them contend for the locks that the others hold",
			MaintenanceWork, ShortClients)
	}
	if len(p.TTLs) > 0 || p.Rest > 0 {
		list.add("\"work %s\" cannot be combined with the ttls or rest fields", MaintenanceWork)
	}
}

func (p *Plan) validateCluster(list *problems) {
	if p.Tier != "cluster" {
		if p.ClusterTimeout != 0 {
			list.add("clustertimeout is supported only on the cluster tier")
		}
		return
	}
	checkRange(list, "nodes", p.Nodes, MinClusterNodes, MaxClusterNodes)
	checkRange(list, "clustertimeout", p.ClusterTimeout, 500*time.Millisecond, 2*time.Minute)
	if len(p.Rates) > 0 {
		list.add("rates are not supported on the cluster tier")
	}
	listed := make(map[string]bool)
	for _, f := range p.Faults {
		// The cluster tier injects faults one at a time, and identifies each fault by its text.
		if listed[f.String()] {
			list.add("fault %.100s: listed twice", f)
		}
		listed[f.String()] = true
		// A hash slot can move only to the one master of the cluster that serves no node.
		if (f.Kind == MoveSlot || f.Kind == AbandonMove) && len(f.Nodes) > 1 {
			list.add("fault %.100s: only one hash slot can be moved at a time", f)
		}
	}
}

func (p *Plan) validateSentinel(list *problems) {
	if p.Tier != "sentinel" {
		return
	}
	if p.Nodes != 1 {
		list.add("nodes %d: must be 1 on the sentinel tier, where the master and its replicas form a single node", p.Nodes)
	}
	if len(p.Rates) > 0 {
		list.add("rates are not supported on the sentinel tier")
	}
}

func (p *Plan) validateLoad(list *problems) {
	limit := MaxLoad
	switch p.Tier {
	case "sim":
		limit = MaxSimLoad
	case "stack":
		limit = MaxStackLoad
	}
	load := float64(p.Nodes) * float64(p.Clients) * float64(p.Duration) / float64(p.TTL)
	if load > float64(limit) {
		list.add("nodes * clients * duration / ttl is %.0f, but the maximum is %d; run several shorter plans instead", load, limit)
	}
}

func (p *Plan) validateFault(list *problems, f Fault) {
	what := fmt.Sprintf("fault %.100s:", f)
	checkRange(list, what+" start time", f.At, 0, MaxDuration)
	checkRange(list, what+" duration", f.For, 0, MaxDuration)
	checkRange(list, what+" deadline", f.Deadline, 0, MaxDuration)
	switch f.Kind {
	case SetMaxTTL:
		checkRange(list, what+" MaxTTL", f.By, p.TTL, MaxTTLRatio*min(p.TTL, LongestTTL))
	case Jump:
		checkRange(list, what+" clock step", f.By, -MaxDuration, MaxDuration)
	default:
		checkRange(list, what+" delay", f.By, 0, MaxDuration)
	}
	if len(f.Nodes) > 0 && slices.Max(f.Nodes) > p.Nodes || f.On != nil && f.On.Vote > p.Nodes {
		list.add("%s the plan has only %d nodes", what, p.Nodes)
	}
	if len(slices.Compact(Sorted(f.Nodes))) < len(f.Nodes) {
		list.add("%s a node is listed twice", what)
	}
	if f.Client > p.Clients {
		list.add("%s the plan has only %d clients", what, p.Clients)
	}
}
