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

// Plan is all that a run depends on but the machine it runs on.
type Plan struct {
	Tier     string
	Seed     uint64
	Nodes    int
	Clients  int // workers; each is a process where clients can be stopped
	Share    int // clients with one Locker, in simulated time; 0 for one or two, by the seed
	Names    int
	TTL      time.Duration
	MaxTTL   time.Duration // of the fleet, at first
	Drift    float64
	Duration time.Duration
	Persist  string        // none, everysec or always
	Guard    bool          // the restart guard
	Fencing  bool          // tokens
	Rates    []float64     // of the nodes' clocks; none for all 1
	Work     string        // one of Works; empty for exclusive locks alone
	Rest     time.Duration // for so long nobody wants anything, in the middle
	Faults   []Fault       // in the order of At

	// TTLs are those of the clients' processes, in turn, which are then not told the MaxTTL.
	// Without any, all have the TTL. In simulated time only.
	TTLs []time.Duration
	// MinQuarantine is the least quarantine; 0 for the MaxTTL.
	MinQuarantine time.Duration
	// LongTTL, if set, is the TTL of all clients but the first ShortClients. It is above the MaxTTL, and those
	// clients have names of their own. In simulated time only. With MaintenanceWork it is the TTL of
	// the locks on those names, also in real time.
	LongTTL time.Duration
	// Leases makes all long locks leases of the LongTTL that are held only briefly. The run does not wait for
	// their end, but judges each key that outlives the MaxTTL. In simulated time only.
	Leases bool

	// Features are used by some of the calls that the Work makes. The seed decides by how many. In simulated time only.
	Features []Feature
	// Namespace is that of all Lockers. On the tier stack only.
	Namespace string
	// Eviction is the maxmemory-policy of all nodes: VolatileEviction or AllKeysEviction. Without it the nodes have the
	// first in a plan with the fault Evict, and otherwise none. On the tier stack only.
	Eviction string
	// DefaultTimeout leaves the node timeout of the tier sim to the library, which then waits out stalls. Other tiers always do.
	DefaultTimeout bool
	// Routine claims that the faults of the plan cost no held lock, as MaintenanceWork does. In simulated time only.
	Routine bool

	// Permits is how many each semaphore has; 0 for two.
	Permits int
	// Patience is for how long a call waits at most; 0 for two TTLs.
	Patience time.Duration
	// Cancel ends a call after the Patience by cancelling its context, so that the library knows of no deadline.
	Cancel bool
	// Eager clients call again as soon as they have released a lock, and none of them only holds for long.
	Eager bool
	// Calm keeps the network of the tier sim from losing, repeating or cutting off anything
	// but what the faults say. Without it the seed decides.
	Calm bool

	// ClusterTimeout is the cluster-node-timeout on the tier cluster, and 0 on all others.
	ClusterTimeout time.Duration

	// MaxPause is for how long at most a client of MaintenanceWork may get no new lock. It is 0 with any other work.
	MaxPause time.Duration
}

// The values of Eviction.
const (
	// VolatileEviction evicts locks, but not the list of long locks.
	VolatileEviction = "volatile-lru"
	// AllKeysEviction evicts everything.
	AllKeysEviction = "allkeys-lru"
)

// ShortClients is how many clients keep the TTL in a plan with a LongTTL.
const ShortClients = 2

// Forgets says whether a node may have forgotten locks after a fault of this kind. In a cluster that includes a
// pause, during which the master may be replaced. Where replicas are promoted it includes a backup, which looks alike (R9).
func (p Plan) Forgets(k Kind) bool {
	switch k {
	case Pause:
		return p.ClusterTimeout > 0
	case Backup:
		return Has(p, Failover, EndpointFailover)
	}
	return k.Forgets()
}

// LosesData says whether a fault of this kind may really take locks from a node, and not only make it wait.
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

// Inside says whether the plan stays inside the assumptions of C1.
func (p Plan) Inside() bool {
	for _, r := range p.Rates {
		// Until is what drift leaves of the TTL on the holder's clock; a node's
		// key must not end before that.
		if r > 1/(1-p.Drift) {
			return false
		}
	}
	return p.Guard && !slices.ContainsFunc(p.Faults, func(f Fault) bool { return !f.Kind.Inside() })
}

// Has says whether a plan has a fault of one of these kinds.
func Has(p Plan, kinds ...Kind) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return slices.Contains(kinds, f.Kind) })
}

// ClaimsRoutine says whether a held lock that is lost is a violation, whatever fault of the plan is near.
func (p Plan) ClaimsRoutine() bool { return p.Routine || p.Work == MaintenanceWork }

// TTLOf is the TTL of a process of clients, from 1. Process 0 is the suite's own.
func (p Plan) TTLOf(process int) time.Duration {
	if process == 0 || len(p.TTLs) == 0 {
		return p.TTL
	}
	return p.TTLs[(process-1)%len(p.TTLs)]
}

// Least is the least quarantine.
func (p Plan) Least() time.Duration { return cmp.Or(p.MinQuarantine, p.MaxTTL, p.TTL) }

// Longest is the highest MaxTTL that the fleet ever has.
func (p Plan) Longest() time.Duration {
	most := max(p.TTL, p.MaxTTL)
	for _, f := range p.Faults {
		if f.Kind == SetMaxTTL {
			most = max(most, f.By)
		}
	}
	return most
}

// field is a line of a plan before its faults.
type field struct {
	name   string
	at     any
	always bool // else it is left out where it is not set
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
		{"routine", &p.Routine, false},
	}
}

// String is the plan as ParsePlan reads it: a field or a fault per line.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p.fields() {
		if v := reflect.ValueOf(f.at).Elem(); f.always || !v.IsZero() && format(v.Interface()) != "" {
			fmt.Fprintln(&b, f.name, format(v.Interface()))
		}
	}
	for _, f := range p.Faults {
		fmt.Fprintln(&b, "fault", f)
	}
	return b.String()
}

// format writes a value, or a list of them, as parse reads it.
func format(v any) string {
	if on, ok := v.(bool); ok {
		return map[bool]string{true: "on", false: "off"}[on]
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(v), "[]"), " ", ",")
}

func parse(text string, at any) (err error) {
	switch v := at.(type) {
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
			err = errors.New("is on or off")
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

// ParsePlan reads what String writes. Empty lines and lines that begin with #
// are skipped. Words may be separated by any white space, and lines by LF, CRLF or CR. The text is UTF-8, or
// UTF-16 with a byte-order mark. A plan beyond the limits, MaxPlanSize and those beside it, is an error.
func ParsePlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validate) }

// ParsePlayedPlan is ParsePlan for the plan of a history, and has only the limits that judging
// needs. Another version, or the tier of another program, may have played more than ParsePlan allows.
func ParsePlayedPlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validatePlayed) }

func parsePlan(text string, validate func(*Plan) error) (Plan, error) {
	if len(text) > MaxPlanSize {
		return Plan{}, fmt.Errorf("plan: it has more than %d MiB", MaxPlanSize>>20)
	}
	var p Plan
	isEmpty := true
	for i, line := range linesOf(text) {
		number := i + 1
		if len(line) > MaxLineSize {
			return Plan{}, fmt.Errorf("plan, line %d: more than %d bytes", number, MaxLineSize)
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
		return Plan{}, errors.New("plan: it is empty")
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
	if err := parse(value, p.fields()[i].at); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
