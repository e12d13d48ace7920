package fault

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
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
	Work     string        // shared, permits, sets, once or any; empty for exclusive locks alone
	Rest     time.Duration // for so long nobody wants anything, in the middle
	Faults   []Fault       // in the order of At

	// TTLs are those of the clients' processes, in turn, which are then not told the MaxTTL.
	// Without any, all have the TTL. In simulated time only.
	TTLs []time.Duration
	// MinQuarantine is the least quarantine; 0 for the MaxTTL.
	MinQuarantine time.Duration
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

// Works are all values of Work.
func Works() []string { return []string{"", "shared", "permits", "sets", "once", "any"} }

// DrawWork is the work of a seed, out of those that a tier can do: in a third of the
// plans exclusive locks alone, in another all there is. It takes no number of those that faults are drawn from, so that
// a seed keeps its faults.
func DrawWork(seed uint64, works []string) string {
	r := rand.New(rand.NewPCG(seed, 6))
	switch r.IntN(3) {
	case 0:
		return ""
	case 1:
		if slices.Contains(works, "any") {
			return "any"
		}
	}
	return works[r.IntN(len(works))]
}

// WithWork is the plan with another work. Sets need names to choose from.
func (p Plan) WithWork(work string) Plan {
	switch p.Work = work; work {
	case "sets":
		p.Names = max(p.Names, 3)
	case "any":
		p.Names = max(p.Names, 2)
	}
	return p
}

// Slower is the plan for a machine that is slow: all takes so many times as long.
func (p Plan) Slower(times int) Plan {
	by := time.Duration(times)
	p.TTL, p.MaxTTL, p.Duration, p.Rest = by*p.TTL, by*p.MaxTTL, by*p.Duration, by*p.Rest
	p.MinQuarantine, p.TTLs = by*p.MinQuarantine, slices.Clone(p.TTLs)
	for i := range p.TTLs {
		p.TTLs[i] *= by
	}
	p.Faults = slices.Clone(p.Faults)
	for i := range p.Faults {
		f := &p.Faults[i]
		f.At, f.For, f.By = by*f.At, by*f.For, by*f.By
	}
	return p
}

// fields are the lines of a plan before its faults, in their order.
func (p *Plan) fields() []struct {
	name string
	at   any
} {
	return []struct {
		name string
		at   any
	}{
		{"tier", &p.Tier}, {"seed", &p.Seed}, {"nodes", &p.Nodes}, {"clients", &p.Clients}, {"share", &p.Share}, {"names", &p.Names},
		{"ttl", &p.TTL}, {"maxttl", &p.MaxTTL}, {"drift", &p.Drift}, {"duration", &p.Duration}, {"persist", &p.Persist},
		{"guard", &p.Guard}, {"fencing", &p.Fencing}, {"rates", &p.Rates}, {"work", &p.Work}, {"rest", &p.Rest},
		{"ttls", &p.TTLs}, {"minquarantine", &p.MinQuarantine},
	}
}

// String is the plan as ParsePlan reads it: a field or a fault per line.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p.fields() {
		switch v := f.at.(type) {
		case *string:
			if *v != "" || f.name != "work" { // as plans were before there was any
				fmt.Fprintln(&b, f.name, *v)
			}
		case *uint64:
			fmt.Fprintln(&b, f.name, *v)
		case *int:
			if *v != 0 || f.name != "share" {
				fmt.Fprintln(&b, f.name, *v)
			}
		case *time.Duration:
			if *v != 0 || f.name != "rest" && f.name != "minquarantine" {
				fmt.Fprintln(&b, f.name, *v)
			}
		case *float64:
			fmt.Fprintln(&b, f.name, *v)
		case *bool:
			fmt.Fprintln(&b, f.name, map[bool]string{true: "on", false: "off"}[*v])
		case *[]float64, *[]time.Duration:
			if list := strings.Trim(fmt.Sprint(v), "&[]"); list != "" {
				fmt.Fprintln(&b, f.name, strings.ReplaceAll(list, " ", ","))
			}
		}
	}
	for _, f := range p.Faults {
		fmt.Fprintln(&b, "fault", f)
	}
	return b.String()
}

// ParsePlan reads what String writes. Empty lines and lines that begin with #
// are skipped.
func ParsePlan(text string) (Plan, error) {
	var p Plan
	in := bufio.NewScanner(strings.NewReader(text))
	for line := 1; in.Scan(); line++ {
		word := strings.TrimSpace(in.Text())
		if word == "" || word[0] == '#' {
			continue
		}
		name, value, _ := strings.Cut(word, " ")
		if err := p.set(name, strings.TrimSpace(value)); err != nil {
			return Plan{}, fmt.Errorf("plan, line %d: %w", line, err)
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	if err := p.validate(); err != nil {
		return Plan{}, err
	}
	return p, nil
}

func (p *Plan) set(name, value string) (err error) {
	if name == "fault" {
		f, err := Parse(value)
		p.Faults = append(p.Faults, f)
		return err
	}
	for _, f := range p.fields() {
		if f.name != name {
			continue
		}
		switch v := f.at.(type) {
		case *string:
			*v = value
		case *uint64:
			*v, err = strconv.ParseUint(value, 10, 64)
		case *int:
			*v, err = strconv.Atoi(value)
		case *time.Duration:
			*v, err = time.ParseDuration(value)
		case *float64:
			*v, err = strconv.ParseFloat(value, 64)
		case *bool:
			*v = value == "on"
			if value != "on" && value != "off" {
				err = errors.New("is on or off")
			}
		case *[]float64:
			for _, word := range strings.Split(value, ",") {
				rate, bad := strconv.ParseFloat(word, 64)
				*v = append(*v, rate)
				err = cmp.Or(err, bad)
			}
		case *[]time.Duration:
			for _, word := range strings.Split(value, ",") {
				d, bad := time.ParseDuration(word)
				*v = append(*v, d)
				err = cmp.Or(err, bad)
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	return fmt.Errorf("unknown field %q", name)
}

// validate names every fault of the plan at once.
func (p *Plan) validate() error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf("plan: "+format, args...)) }
	if p.Nodes < 1 || p.Clients < 1 || p.Names < 1 {
		fail("nodes %d, clients %d and names %d must be at least 1", p.Nodes, p.Clients, p.Names)
	}
	if p.Share < 0 {
		fail("share %d must not be below 0", p.Share)
	}
	if p.TTL <= 0 || p.Duration <= 0 {
		fail("ttl %v and duration %v must be above 0", p.TTL, p.Duration)
	}
	if !slices.Contains(Works(), p.Work) {
		fail("no work is called %q", p.Work)
	}
	if len(p.Rates) > 0 && len(p.Rates) != p.Nodes {
		fail("%d rates for %d nodes", len(p.Rates), p.Nodes)
	}
	if len(p.TTLs) > 0 && (slices.Min(p.TTLs) < p.TTL || p.Tier != "sim" && p.Tier != "stack") {
		fail("ttls are for the tiers sim and stack, and none may be below the ttl")
	}
	for _, f := range p.Faults {
		if f.Kind == SetMaxTTL && f.By < p.TTL {
			fail("%v: locks of the ttl must stay possible", f)
		}
		for _, n := range f.Nodes {
			if n > p.Nodes {
				fail("%v: there are %d nodes", f, p.Nodes)
			}
		}
		if f.Client > p.Clients {
			fail("%v: there are %d clients", f, p.Clients)
		}
	}
	return errors.Join(errs...)
}
