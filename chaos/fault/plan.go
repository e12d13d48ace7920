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

// Plan describes a run: its nodes, its clients, their workload and the faults. Apart from the plan, a run depends only
// on the machine.
type Plan struct {
	Tier  string
	Seed  uint64
	Nodes int
	// Clients is the number of workers. On tiers that can stop clients, each worker is a process.
	Clients int
	// Share is the number of clients that share a Locker in simulated time. If it is 0, the seed chooses one or two.
	Share int
	Names int
	TTL   time.Duration
	// MaxTTL is the initial MaxTTL of the fleet.
	MaxTTL   time.Duration
	Drift    float64
	Duration time.Duration
	// Persist is the persistence of the nodes: "none", "everysec" or "always".
	Persist string
	// Guard enables the restart guard.
	Guard bool
	// Fencing enables fencing tokens.
	Fencing bool
	// Rates has the speed of each node's clock. If it is empty, all clocks have the speed 1.
	Rates []float64
	// Work names the workload, which is one of Works. The empty workload takes only exclusive locks.
	Work string
	// Rest is the length of a pause in the middle of the run, during which no client asks for a lock.
	Rest time.Duration
	// Faults is sorted by At.
	Faults []Fault

	// TTLs are assigned to the client processes in rotation, and those processes are not told the MaxTTL. If the list
	// is empty, all processes use TTL. It applies only in simulated time.
	TTLs []time.Duration
	// MinQuarantine is the minimum length of a quarantine. If it is 0, the MaxTTL is used.
	MinQuarantine time.Duration
	// LongTTL, if set, is the TTL of all clients except the first ShortClients. It is above the MaxTTL, and the clients
	// that use it lock separate names. It applies only in simulated time, except with MaintenanceWork, where it is the
	// TTL of the locks on those names in real time too.
	LongTTL time.Duration
	// Leases turns all long locks into leases of the LongTTL that are held only briefly. The run does not wait for the
	// leases to expire, but judges each key that outlives the MaxTTL. It applies only in simulated time.
	Leases bool

	// Features lists features that some calls of the workload use. The seed decides how many calls do. It applies only
	// in simulated time.
	Features []Feature
	// Namespace is the namespace of all Lockers. It applies only on the tier stack.
	Namespace string
	// Eviction is the maxmemory-policy of all nodes: VolatileEviction or AllKeysEviction. If it is empty, the nodes use
	// VolatileEviction in a plan with the fault Evict, and otherwise evict nothing. It applies only on the tier stack.
	Eviction string
	// DefaultTimeout makes the tier sim use the library's default node timeout, which waits out stalls. The other tiers
	// always use the default.
	DefaultTimeout bool
	// Routine claims that no held lock is lost, even during the faults of the plan. Only the tiers sim and stack accept
	// it. A plan with MaintenanceWork makes the same claim without this field.
	Routine bool

	// Permits is the size of each semaphore. The value 0 means two permits.
	Permits int
	// Patience is the longest time that a call waits. The value 0 means two TTLs.
	Patience time.Duration
	// Cancel ends a call after the Patience by cancelling its context, so that the library knows of no deadline.
	Cancel bool
	// Eager makes clients call again as soon as they have released a lock. No client is then set aside for long holds.
	Eager bool
	// Calm keeps the network of the tier sim from losing, repeating or cutting off messages, except through the listed
	// faults. If Calm is false, the seed decides how the network behaves.
	Calm bool

	// ClusterTimeout is the cluster-node-timeout on the tier cluster, and 0 on all others.
	ClusterTimeout time.Duration

	// MaxPause is the longest time that a client of MaintenanceWork may go without a new lock. It is 0 with any other
	// workload.
	MaxPause time.Duration
}

// These are the values of Plan.Eviction.
const (
	// VolatileEviction evicts locks, but not the list of long locks.
	VolatileEviction = "volatile-lru"
	// AllKeysEviction evicts everything.
	AllKeysEviction = "allkeys-lru"
)

// ShortClients is how many clients keep the TTL in a plan with a LongTTL.
const ShortClients = 2

// Forgets reports whether a node may have forgotten locks after a fault of this kind. In a cluster that includes a
// Pause, during which the master may be replaced. In a plan with failovers it includes a Backup, which looks like a
// failover to the library.
func (p Plan) Forgets(k Kind) bool {
	switch k {
	case Pause:
		return p.ClusterTimeout > 0
	case Backup:
		return Has(p, Failover, EndpointFailover)
	}
	return k.Forgets()
}

// LosesData reports whether a fault of this kind may really remove locks from a node, rather than only cause a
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

// Inside says whether the plan stays inside the assumptions of C1.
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

// Has says whether a plan has a fault of one of these kinds.
func Has(p Plan, kinds ...Kind) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return slices.Contains(kinds, f.Kind) })
}

// HasOnly says whether a plan has no fault of another kind than these.
func HasOnly(p Plan, kinds ...Kind) bool {
	return !slices.ContainsFunc(p.Faults, func(f Fault) bool { return !slices.Contains(kinds, f.Kind) })
}

// ClaimsRoutine reports whether the loss of a held lock is a violation even during the faults of the plan.
func (p Plan) ClaimsRoutine() bool { return p.Routine || p.Work == MaintenanceWork }

// TTLOf returns the TTL of a client process. Client processes are counted from 1, and process 0 is the suite itself.
func (p Plan) TTLOf(process int) time.Duration {
	if process == 0 || len(p.TTLs) == 0 {
		return p.TTL
	}
	return p.TTLs[(process-1)%len(p.TTLs)]
}

// Least returns the minimum length of a quarantine.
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

// field connects a line in the text of a plan with a field of Plan.
type field struct {
	name   string
	target any
	// always says that the line is written even if the field has its zero value.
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
		{"routine", &p.Routine, false},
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

// format writes a value, or a list of them, as parse reads it.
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

// ParsePlan reads what String writes. Empty lines and lines that begin with # are skipped. Words may be separated by
// any white space, and lines by LF, CRLF or CR. The text is UTF-8, or UTF-16 with a byte-order mark. A plan that
// exceeds a limit, such as MaxPlanSize or MaxNodes, is an error.
func ParsePlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validate) }

// ParsePlayedPlan is like ParsePlan for the plan in a history, but enforces only the limits that the checkers need.
// Another version, or the tier of another program, may have played a plan that ParsePlan refuses.
func ParsePlayedPlan(text string) (Plan, error) { return parsePlan(text, (*Plan).validatePlayed) }

func parsePlan(text string, validate func(*Plan) error) (Plan, error) {
	if len(text) > MaxPlanSize {
		return Plan{}, fmt.Errorf("plan: size exceeds %d MiB", MaxPlanSize>>20)
	}
	var p Plan
	isEmpty := true
	for i, line := range linesOf(text) {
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
		return Plan{}, errors.New("plan: the file is empty")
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
