// Package settings defines the options of a Locker and of a single lock, with their defaults and validation.
//
// The option functions of package redlock set the fields of [Locker] and [Lock], and document their meaning.
// [Locker.Resolve] and [Locker.ResolveLock] then derive the unset values. Validation reports every error that it finds,
// so that the user can correct them all in one pass.
package settings

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// Forever stands for a duration that is unlimited or unknown.
	Forever = time.Duration(math.MaxInt64)

	// MaxDuration is the longest duration that an option accepts. Sums of longer durations could overflow.
	MaxDuration = 100 * 365 * 24 * time.Hour

	// maxDefaultNodeTimeout is the upper bound of the node timeout that is derived from the TTL.
	maxDefaultNodeTimeout = 250 * time.Millisecond

	// MaxLateRounds is how many rounds for a brief lock (see package held) may come after their validity before a call
	// gives up. That many outlast a burst of load, since each is followed by a backoff.
	MaxLateRounds = 10

	// minLockValidity is what a lock's validity must exceed, unless two node timeouts are less. Timers and schedulers
	// cannot keep to a shorter time.
	minLockValidity = 5 * time.Millisecond

	maxStallTimeout       = 3 * time.Second
	minDefaultNodeTimeout = 10 * time.Millisecond
	defaultTTL            = 10 * time.Second
	defaultMinQuarantine  = defaultTTL
	defaultDriftFactor    = 0.01
)

// Locker has the options of a Locker. They do not change once the Locker is made.
type Locker struct {
	TTL           time.Duration
	MinQuarantine time.Duration
	DriftFactor   float64
	NodeTimeout   time.Duration
	Keys          keyspace.Space
	RestartGuard  bool
	WitnessGuard  bool
	Fencing       bool
	BestEffort    bool
	Revocation    bool
	EarlyUnlock   bool
	SkipsHooks    bool
	Events        event.Emitter
	Group         Group
	Meta          string

	// StallTimeout is how long a node may be silent while a broadcast cannot do without it (R7). It is 0 with
	// WithNodeTimeout.
	StallTimeout time.Duration

	// MaxTTL is the value of WithMaxTTL, or else the TTL. New nodes may get another value: see MaxTTLForNewNodes.
	MaxTTL time.Duration

	// TTLLimit is the longest TTL that a lock may ask for. It is Forever without WithMaxTTL.
	TTLLimit time.Duration

	// Backoff returns the pause after a failed attempt. Attempts are counted from 1.
	Backoff func(attempt int) time.Duration

	// NodeNames are the names of the nodes in errors and events. If it is nil, their addresses are used.
	NodeNames []string

	// Suspensions tells how long the machine has been suspended. Only a simulation replaces it.
	Suspensions bootclock.Source
}

// WithSuspensions returns the redlock.Option that sets Suspensions. It is generic because the argument of an option has a
// private type.
func WithSuspensions[Option ~func(*Config), Config ~struct{ Locker }](source bootclock.Source) Option {
	return func(config *Config) {
		changed := struct{ Locker }(*config)
		changed.Suspensions = source
		*config = Config(changed)
	}
}

// Defaults returns the settings of a Locker before any option is applied.
func Defaults() Locker {
	return Locker{
		TTL:           defaultTTL,
		MinQuarantine: defaultMinQuarantine,
		DriftFactor:   defaultDriftFactor,
		RestartGuard:  true,
		Fencing:       true,
		Group:         Group{Count: 1},
		Backoff:       defaultBackoff,
		Suspensions:   bootclock.System,
		Events:        event.Emitter{Logger: slog.New(slog.DiscardHandler)},
	}
}

// defaultBackoff doubles with each attempt up to 100 ms, and varies at random by half up or down.
func defaultBackoff(attempt int) time.Duration {
	const (
		shortest = 2 * time.Millisecond
		longest  = 100 * time.Millisecond
	)
	pause := longest
	if attempt < 6 {
		pause = min(shortest<<attempt, longest)
	}
	return pause/2 + rand.N(pause)
}

// Resolve fills in the settings that no option has set, and returns an error for each invalid option.
func (s *Locker) Resolve() []error {
	if s.BestEffort {
		s.RestartGuard = false
		s.WitnessGuard = false
		s.Fencing = false
	}
	if s.NodeTimeout == 0 {
		s.NodeTimeout = max(minDefaultNodeTimeout, min(s.TTL/20, maxDefaultNodeTimeout))
		s.StallTimeout = min(s.LongestStall(s.TTL), maxStallTimeout)
		if s.RestartGuard {
			// A round must be won within the shortest quarantine (R9).
			s.StallTimeout = min(s.StallTimeout, s.LongestStall(s.MinQuarantine))
		}
	}
	s.NodeTimeout = min(s.NodeTimeout, protocol.MaxTimeout)
	s.TTLLimit = cmp.Or(s.MaxTTL, Forever)
	s.MaxTTL = cmp.Or(s.MaxTTL, s.TTL)

	faults := s.checkRanges()
	if len(faults) == 0 {
		faults = s.CheckUsable("TTL", s.TTL)
	}
	if len(faults) == 0 {
		faults = s.CheckUsable("MaxTTL", s.MaxTTL)
	}
	if len(faults) == 0 && s.MinQuarantine != defaultMinQuarantine {
		faults = s.CheckUsable("MinQuarantine", s.MinQuarantine)
	}
	return faults
}

// checkRanges returns a fault for each option whose value is out of range.
func (s *Locker) checkRanges() []error {
	var faults []error
	if s.TTL <= 0 {
		faults = append(faults, fmt.Errorf("TTL %v: must be positive", s.TTL))
	}
	if s.DriftFactor < 0 || s.DriftFactor >= 1 || math.IsNaN(s.DriftFactor) {
		faults = append(faults, fmt.Errorf("drift factor %v: must be at least 0 and less than 1 (0.01 means 1%%)",
			s.DriftFactor))
	}
	if s.NodeTimeout < 0 {
		faults = append(faults, fmt.Errorf("node timeout %v: must be positive", s.NodeTimeout))
	}
	if s.MaxTTL < s.TTL {
		faults = append(faults, aboveLimitError("TTL", s.TTL, s.MaxTTL))
	}
	if s.Backoff == nil {
		faults = append(faults, errors.New("retry function is nil"))
	}
	if s.Events.Logger == nil {
		faults = append(faults, errors.New("logger is nil"))
	}
	if err := s.Keys.CheckLimits(); err != nil {
		faults = append(faults, err)
	}
	return append(faults, checkMeta("WithMeta", s.Meta)...)
}

// CheckUsable returns an error if ttl is above MaxDuration or too short for a setting of the Locker. Its ordinary
// locks must outlast a silent node; see IsBrief. option is the name to use in the error text.
func (s *Locker) CheckUsable(option string, ttl time.Duration) []error {
	if ttl > MaxDuration {
		return []error{fmt.Errorf("%s %v: must not exceed 100 years", option, ttl)}
	}
	if s.IsBrief(ttl) {
		return []error{fmt.Errorf(
			"%s %v: the validity after clock drift (%v) must exceed twice the node timeout of %v: "+
				"increase the %s or reduce the node timeout",
			option, ttl, ttl-s.Drift(ttl), s.NodeTimeout, option)}
	}
	return nil
}

// IsBrief reports whether a lock with this TTL does not outlast two node timeouts: one to acquire it, and one to renew or
// release it. Such a lock works while the nodes answer promptly, but is over before a silent one can be replaced.
func (s *Locker) IsBrief(ttl time.Duration) bool { return ttl-s.Drift(ttl) <= 2*s.NodeTimeout }

// CheckLockTTL returns an error if a lock of this Locker may not have this TTL. option is the name to use in
// the error text.
func (s *Locker) CheckLockTTL(option string, ttl time.Duration) []error {
	if ttl <= 0 {
		return []error{fmt.Errorf("%s %v: must be positive", option, ttl)}
	}
	if ttl > s.TTLLimit {
		return []error{aboveLimitError(option, ttl, s.TTLLimit)}
	}
	if !s.IsBrief(ttl) {
		return s.CheckUsable(option, ttl)
	}
	if validity := ttl - s.Drift(ttl); validity <= minLockValidity {
		return []error{fmt.Errorf("%s %v: the validity after clock drift (%v) must exceed %v: increase the %s",
			option, ttl, max(validity, 0), minLockValidity, option)}
	}
	return nil
}

// aboveLimitError returns the error for a TTL above the Locker's own limit. option is the name to use in its text.
func aboveLimitError(option string, ttl, limit time.Duration) error {
	return fmt.Errorf("%s %v is above the MaxTTL of %v set by WithMaxTTL (--max-ttl): "+
		"remove that option or increase its value", option, ttl, limit)
}

// CheckNodeNames checks that WithNodeNames, if used, has given each of nodeCount nodes a distinct, non-empty name.
func (s *Locker) CheckNodeNames(nodeCount int) []error {
	if s.NodeNames == nil {
		return nil
	}
	if err := limits.CheckCount("node names", len(s.NodeNames), limits.Nodes); err != nil {
		return []error{err}
	}
	var faults []error
	if len(s.NodeNames) != nodeCount {
		faults = append(faults, fmt.Errorf("got %d node names for %d nodes", len(s.NodeNames), nodeCount))
	}
	isTaken := make(map[string]bool)
	for i, name := range s.NodeNames {
		if err := checkNodeName(name, isTaken); err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
			continue
		}
		isTaken[name] = true
	}
	return faults
}

func checkNodeName(name string, isTaken map[string]bool) error {
	if err := limits.CheckLength("name", name, limits.NameBytes); err != nil {
		return err
	}
	switch {
	case name == "":
		return errors.New("name is empty")
	case isTaken[name]:
		return fmt.Errorf("duplicate node name %s", excerpt.Quote(name))
	}
	return nil
}

// NodeName returns the name that WithNodeNames has given to node i, or "" without that option.
func (s *Locker) NodeName(i int) string {
	if s.NodeNames == nil {
		return ""
	}
	return s.NodeNames[i]
}

// Drift returns the part of a TTL that does not count as validity, since clocks may run at different rates.
func (s *Locker) Drift(ttl time.Duration) time.Duration { return quorum.Drift(ttl, s.DriftFactor) }

// LongestStall returns how much of a TTL a round may spend on a silent node: a third, and at most half of the validity.
// A lock that comes so late is just due for its first renewal (R12).
func (s *Locker) LongestStall(ttl time.Duration) time.Duration {
	return min(ttl/3, (ttl-s.Drift(ttl))/2)
}

// Heartbeat returns the longest time that a waiting call goes without polling the nodes. If a node's wake-up
// message is lost, the call is delayed by at most this time.
func (s *Locker) Heartbeat() time.Duration { return min(s.TTL/10, time.Second) }
