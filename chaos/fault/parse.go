package fault

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Parse reads a fault in the format that Fault.String writes.
func Parse(text string) (Fault, error) {
	p := faultParser{words: strings.Fields(text)}
	if err := p.parse(); err != nil {
		return Fault{}, fmt.Errorf("fault %q: %v; example of a valid fault: 1.2s +800ms node 2,3 kill-empty", text, err)
	}
	return p.fault, nil
}

// faultParser consumes the words of one fault from left to right, and fills in the fault as it goes.
type faultParser struct {
	words []string
	fault Fault
}

// next consumes one word. It returns "" if no word is left.
func (p *faultParser) next() string {
	if len(p.words) == 0 {
		return ""
	}
	word := p.words[0]
	p.words = p.words[1:]
	return word
}

// parse reads the whole fault, and stops at the first problem.
func (p *faultParser) parse() (err error) {
	if err := p.parseTimes(); err != nil {
		return err
	}
	targetType := p.next()
	target := p.next()
	f := &p.fault
	f.Kind = Kind(p.next())
	t, known := traits[f.Kind]
	if !known {
		return fmt.Errorf("unknown kind %q, expected one of %v", f.Kind, Kinds())
	}
	if err := p.parseTarget(targetType, target); err != nil {
		return err
	}
	if t.takesBy {
		f.By, err = time.ParseDuration(p.next())
		if err != nil {
			return fmt.Errorf("%s requires a duration argument", f.Kind)
		}
	}
	if f.Kind == CloseClient {
		if err := p.parseOption("unlock", &f.By); err != nil {
			return err
		}
		if err := p.parseOption("deadline", &f.Deadline); err != nil {
			return err
		}
	}
	if err := p.parsePoint(); err != nil {
		return err
	}
	switch {
	case len(p.words) > 0:
		return fmt.Errorf("unexpected trailing text: %s", strings.Join(p.words, " "))
	case (f.On == nil) == (target == "?"):
		return errors.New("a failpoint and \"node ?\" must be used together")
	case t.instant != (f.For == 0):
		return errors.New("+DURATION is required, except for instantaneous faults, where it must be omitted")
	}
	return nil
}

// parseTimes reads the start of the fault and its optional duration.
func (p *faultParser) parseTimes() (err error) {
	f := &p.fault
	f.At, err = time.ParseDuration(p.next())
	if err != nil || f.At < 0 {
		return errors.New("the first field must be a non-negative start time")
	}
	if len(p.words) > 0 && strings.HasPrefix(p.words[0], "+") {
		f.For, err = time.ParseDuration(p.next()[1:])
		if err != nil || f.For <= 0 {
			return errors.New("\"+\" must be followed by a positive duration")
		}
	}
	return nil
}

// parseTarget interprets the two words before the kind, such as "node 2,3" or "client all". For a partition it also
// reads the list of nodes that follows the kind.
func (p *faultParser) parseTarget(targetType, target string) (err error) {
	f := &p.fault
	t := traits[f.Kind]
	switch {
	case targetType == "client" && t.allClients:
		if target != "all" {
			return fmt.Errorf("%s affects all clients, so its target must be \"client all\"", f.Kind)
		}
	case targetType == "client" && t.client:
		f.Client, err = strconv.Atoi(target)
		if err != nil || f.Client < 1 {
			return errors.New("clients are numbered from 1")
		}
		if t.partition {
			f.Nodes = parseNodes(p.next())
			if f.Nodes == nil {
				return fmt.Errorf("%s requires a list of unreachable nodes", f.Kind)
			}
		}
	case targetType == "node" && !t.client:
		f.Nodes = parseNodes(target)
		if f.Nodes == nil && target != "?" {
			return errors.New("expected node numbers starting from 1, or \"?\" with a failpoint")
		}
	default:
		return errors.New("the target must be \"node\" for a node fault or \"client\" for a client fault")
	}
	return nil
}

// parseOption reads an optional duration with its name, such as "deadline 3s".
func (p *faultParser) parseOption(name string, value *time.Duration) (err error) {
	if len(p.words) == 0 || p.words[0] != name {
		return nil
	}
	p.next()
	*value, err = time.ParseDuration(p.next())
	if err != nil || *value <= 0 {
		return fmt.Errorf("%q must be followed by a positive duration", name)
	}
	return nil
}

// parsePoint reads the optional failpoint at the end, such as "on acquire after 2".
func (p *faultParser) parsePoint() error {
	if len(p.words) != 4 || p.words[0] != "on" {
		return nil
	}
	op := Op(p.words[1])
	when := p.words[2]
	vote, err := strconv.Atoi(p.words[3])
	if err != nil || vote < 1 || (when != "before" && when != "after") || !slices.Contains([]Op{Acquire, Extend, Release}, op) {
		return errors.New("a failpoint must have the form: on acquire|extend|release before|after VOTE")
	}
	p.fault.On = &Point{Op: op, After: when == "after", Vote: vote}
	p.words = nil
	return nil
}

// parseNodes parses a comma-separated list of node numbers. It returns nil if the list is invalid.
func parseNodes(text string) (nodes []int) {
	if parseList(text, &nodes) != nil || slices.Min(nodes) < 1 {
		return nil
	}
	return nodes
}
