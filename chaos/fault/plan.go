package fault

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Plan describes the nodes, clients, workload and faults of a test. The outcome depends only on the plan and on the
// machine that runs it.
type Plan struct {
	Tier  string
	Seed  uint64
	Nodes int
	// Clients is the number of clients. On tiers that can suspend clients, each client is a separate process.
	Clients int
	// Share is the number of clients per Locker on the sim and stack tiers. If it is 0, the seed determines whether one
	// or two clients use each Locker.
	Share int
	Names int
	TTL   time.Duration
	// MaxTTL is the initial MaxTTL of the fleet.
	MaxTTL   time.Duration
	Drift    float64
	Duration time.Duration
	// Persist is the nodes' persistence mode: "none", "everysec" or "always".
	Persist string
	// Guard enables the restart guard.
	Guard bool
	// Fencing enables fencing tokens.
	Fencing bool
	// Rates contains the relative clock rate of each node. If it is empty, all rates are 1.
	Rates []float64
	// Work is the name of the workload, and must be one of Works. If it is empty, clients use only exclusive locks.
	Work string
	// Rest is the duration of an idle period in the middle of the run, during which clients do not request locks.
	Rest time.Duration
	// Faults is sorted by At.
	Faults []Fault

	// TTLs lists TTLs that are assigned round-robin to the client processes. These processes do not use WithMaxTTL. If
	// the list is empty, all processes use TTL. This field applies only on the sim and stack tiers.
	TTLs []time.Duration
	// MinQuarantine is the minimum length of a quarantine. If it is 0, the MaxTTL is used.
	MinQuarantine time.Duration
	// LongTTL, if set, is the TTL used by all but the first ShortClients clients. It must exceed the MaxTTL, and these
	// clients use separate lock names. LongTTL is supported on the sim and stack tiers. With MaintenanceWork, it is
	// also supported on the cluster and sentinel tiers, and applies to the separate lock names rather than to
	// particular clients.
	LongTTL time.Duration
	// Leases makes clients acquire all long locks as leases of duration LongTTL and hold them only briefly. Instead of
	// waiting for the leases to expire, the run checks every key that outlives the MaxTTL. This field applies only on
	// the sim and stack tiers.
	Leases bool

	// Features lists the features used by a subset of the workload's calls. The seed determines the proportion of
	// calls. This field applies only on the sim and stack tiers.
	Features []Feature
	// Namespace is the namespace used by all Lockers. It applies only on the stack tier.
	Namespace string
	// Eviction is the maxmemory-policy of all nodes, either VolatileEviction or AllKeysEviction. It defaults to
	// VolatileEviction if the plan contains an Evict fault, and to no eviction otherwise. It applies only on the stack
	// tier.
	Eviction string
	// DefaultTimeout makes the sim tier use the library's default node timeout, which tolerates stalls. The other tiers
	// always use the default.
	DefaultTimeout bool
	// Routine makes the loss of a held lock a violation, even during a fault. It is supported only on the sim and stack
	// tiers. Plans that use MaintenanceWork have the same requirement without setting this field.
	Routine bool

	// Permits is the number of permits per semaphore. It defaults to 2.
	Permits int
	// Patience is the maximum time that a call waits for a lock. It defaults to twice the TTL.
	Patience time.Duration
	// Cancel enforces Patience by cancelling the call's context instead of setting a deadline that the library could
	// observe.
	Cancel bool
	// Eager makes clients request another lock immediately after each release. In this mode, no client is dedicated to
	// holding locks for long periods.
	Eager bool
	// Calm prevents the sim tier's network from dropping, duplicating or cutting off messages, except as a result of
	// the listed faults. If it is false, the seed determines the network's behaviour.
	Calm bool

	// ClusterTimeout sets cluster-node-timeout on the cluster tier. It must be 0 on other tiers.
	ClusterTimeout time.Duration

	// MaxPause is the maximum time for which a MaintenanceWork client may be unable to acquire a new lock. It must be 0
	// for other workloads.
	MaxPause time.Duration

	// Hold, if set, makes the plan a directed plan, which is supported only on the nodes tier. Client 1 acquires a lock
	// at the start, and calls Unlock after this time even if the lock has expired. The other clients keep trying to
	// acquire that lock.
	Hold time.Duration
}

// Values for Plan.Eviction.
const (
	// VolatileEviction evicts locks, but not the list of long locks.
	VolatileEviction = "volatile-lru"
	// AllKeysEviction evicts all keys.
	AllKeysEviction = "allkeys-lru"
)

// ShortClients is the number of clients that continue to use Plan.TTL when Plan.LongTTL is set.
const ShortClients = 2

// Forgets reports whether a node must be assumed to have lost lock state after a fault of kind k. In a cluster, this
// includes Pause, because a paused master may be replaced. In a plan with failovers, it includes Backup, which the
// library cannot distinguish from a failover.
func (p Plan) Forgets(k Kind) bool {
	switch k {
	case Pause:
		return p.ClusterTimeout > 0
	case Backup:
		return Has(p, Failover, EndpointFailover)
	}
	return k.Forgets()
}

// LosesData reports whether a fault of kind k may actually remove locks from a node, as opposed to only triggering a
// quarantine.
func (p Plan) LosesData(k Kind) bool {
	switch k {
	case KillKeep:
		return p.Persist != "everysec" && p.Persist != "always"
	case PowerLoss:
		return p.Persist != "always"
	case Backup:
		return false
	case Evict:
		return p.Eviction == AllKeysEviction
	}
	return p.Forgets(k)
}

// Inside reports whether the plan satisfies the assumptions of mutual exclusion (C1).
func (p Plan) Inside() bool {
	for _, r := range p.Rates {
		// A holder trusts its lock for the TTL minus the drift allowance. A node's clock must not be so fast that the
		// key expires earlier.
		if r > 1/(1-p.Drift) {
			return false
		}
	}
	return p.Guard && !slices.ContainsFunc(p.Faults, func(f Fault) bool { return !f.Kind.Inside() })
}

// Has reports whether p contains a fault of any of the given kinds.
func Has(p Plan, kinds ...Kind) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return slices.Contains(kinds, f.Kind) })
}

// HasOnly reports whether every fault in p is of one of the given kinds.
func HasOnly(p Plan, kinds ...Kind) bool {
	return !slices.ContainsFunc(p.Faults, func(f Fault) bool { return !slices.Contains(kinds, f.Kind) })
}

// ClaimsRoutine reports whether the loss of a held lock is a violation even during the faults of the plan.
func (p Plan) ClaimsRoutine() bool { return p.Routine || p.Work == MaintenanceWork }

// TTLOf returns the TTL used by a client process. Client processes are numbered from 1, and process 0 is the suite
// itself.
func (p Plan) TTLOf(process int) time.Duration {
	if process == 0 || len(p.TTLs) == 0 {
		return p.TTL
	}
	return p.TTLs[(process-1)%len(p.TTLs)]
}

// Least returns the minimum length of a quarantine.
func (p Plan) Least() time.Duration { return cmp.Or(p.MinQuarantine, p.MaxTTL, p.TTL) }

// Longest returns the fleet's highest MaxTTL at any point in the plan.
func (p Plan) Longest() time.Duration {
	most := max(p.TTL, p.MaxTTL)
	for _, f := range p.Faults {
		if f.Kind == SetMaxTTL {
			most = max(most, f.By)
		}
	}
	return most
}

// field maps a line of the text format to a field of Plan.
type field struct {
	name   string
	target any
	// always is true if the line is written even when the field has its zero value.
	always bool
}

func (p *Plan) fields() []field {
	return []field{
		{"tier", &p.Tier, true}, {"seed", &p.Seed, true}, {"nodes", &p.Nodes, true}, {"clients", &p.Clients, true},
		{"share", &p.Share, false}, {"names", &p.Names, true}, {"ttl", &p.TTL, true}, {"maxttl", &p.MaxTTL, true},
		{"drift", &p.Drift, true}, {"duration", &p.Duration, true}, {"persist", &p.Persist, true},
		{"guard", &p.Guard, true}, {"fencing", &p.Fencing, true}, {"rates", &p.Rates, false}, {"work", &p.Work, false},
		{"rest", &p.Rest, false}, {"ttls", &p.TTLs, false}, {"minquarantine", &p.MinQuarantine, false},
		{"permits", &p.Permits, false}, {"patience", &p.Patience, false}, {"eager", &p.Eager, false}, {"calm", &p.Calm, false},
		{"clustertimeout", &p.ClusterTimeout, false}, {"longttl", &p.LongTTL, false}, {"maxpause", &p.MaxPause, false},
		{"leases", &p.Leases, false}, {"cancel", &p.Cancel, false}, {"features", &p.Features, false},
		{"namespace", &p.Namespace, false}, {"eviction", &p.Eviction, false}, {"defaulttimeout", &p.DefaultTimeout, false},
		{"routine", &p.Routine, false}, {"hold", &p.Hold, false},
	}
}

// String returns the plan in the format that ParsePlan reads, with one field or fault per line.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p.fields() {
		if v := reflect.ValueOf(f.target).Elem(); f.always || !v.IsZero() && format(v.Interface()) != "" {
			fmt.Fprintln(&b, f.name, format(v.Interface()))
		}
	}
	for _, f := range p.Faults {
		fmt.Fprintln(&b, "fault", f)
	}
	return b.String()
}

// format converts a value or a list of values to the text that parse accepts.
func format(v any) string {
	if on, ok := v.(bool); ok {
		return map[bool]string{true: "on", false: "off"}[on]
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(v), "[]"), " ", ",")
}

func parse(text string, target any) (err error) {
	switch v := target.(type) {
	case *string:
		*v = text
	case *Feature:
		*v = Feature(text)
	case *[]Feature:
		err = parseList(text, v)
	case *uint64:
		*v, err = strconv.ParseUint(text, 10, 64)
	case *int:
		*v, err = strconv.Atoi(text)
	case *time.Duration:
		*v, err = time.ParseDuration(text)
	case *float64:
		*v, err = strconv.ParseFloat(text, 64)
	case *bool:
		*v = text == "on"
		if !*v && text != "off" {
			err = errors.New("must be on or off")
		}
	case *[]float64:
		err = parseList(text, v)
	case *[]time.Duration:
		err = parseList(text, v)
	}
	return err
}

func parseList[T any](text string, list *[]T) (err error) {
	for word := range strings.SplitSeq(text, ",") {
		var v T
		err = cmp.Or(err, parse(strings.TrimSpace(word), &v))
		*list = append(*list, v)
	}
	return err
}

// ParsePlan parses a plan in the format produced by [Plan.String]. It returns an error if the plan exceeds a limit such
// as MaxPlanSize or MaxNodes.
//
// Empty lines and lines starting with # are ignored. Fields may be separated by any whitespace, and lines by LF, CRLF
// or CR. The text must be UTF-8, or UTF-16 with a byte-order mark.
func ParsePlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validate) }

// ParsePlayedPlan parses the plan stored in a history. Unlike ParsePlan, it enforces only the limits that the checkers
// require, because the history may come from a different version or a custom tier that accepts other plans.
func ParsePlayedPlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validateRecorded) }

func parsePlan(text string, validate func(*Plan) error) (Plan, error) {
	if len(text) > MaxPlanSize {
		return Plan{}, fmt.Errorf("plan: size exceeds %d MiB", MaxPlanSize>>20)
	}
	var p Plan
	isEmpty := true
	for i, line := range splitLines(text) {
		number := i + 1
		if len(line) > MaxLineSize {
			return Plan{}, fmt.Errorf("plan, line %d: length exceeds %d bytes", number, MaxLineSize)
		}
		name, value := cutField(line)
		if name == "" || name[0] == '#' {
			continue
		}
		if err := p.set(name, value); err != nil {
			return Plan{}, fmt.Errorf("plan, line %d: %w", number, err)
		}
		isEmpty = false
	}
	if isEmpty {
		return Plan{}, errors.New("plan: the input is empty")
	}
	p = With(p)
	if err := validate(&p); err != nil {
		return Plan{}, err
	}
	return p, nil
}

func (p *Plan) set(name, value string) error {
	if name == "fault" {
		f, err := Parse(value)
		p.Faults = append(p.Faults, f)
		return err
	}
	i := slices.IndexFunc(p.fields(), func(f field) bool { return f.name == name })
	if i < 0 {
		return fmt.Errorf("unknown field %q", name)
	}
	if err := parse(value, p.fields()[i].target); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
