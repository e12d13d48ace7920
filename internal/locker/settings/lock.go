package settings

//lint:file-ignore ST1005 Some error texts begin with the name of a public option, which is capitalized.

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/errs"
)

// MinHoldAfterQuarantine is the shortest MinHold of a non-blocking call that has waited out a quarantine. Clients
// notice its end up to a Heartbeat and a catch-up apart, whatever their clocks say, and that must fit into half of
// the hold.
const MinHoldAfterQuarantine = 4 * time.Second

// Lock has the options of one call that acquires locks. A field such as TTLGiven is true if that option was
// passed, which distinguishes a value of 0 from a missing option.
type Lock struct {
	// TTL is the lock's time to live on the nodes. ResolveLock fills in the default, or the Lease if one is given.
	TTL      time.Duration
	TTLGiven bool

	Lease      time.Duration
	LeaseGiven bool

	MaxHold      time.Duration
	MaxHoldGiven bool

	Wait      time.Duration
	WaitGiven bool
	// SilentNodeWait is the Wait that was given to a call such as TryLock, or 0. It limits only the wait for silent nodes.
	SilentNodeWait time.Duration

	// WaitForNodes is how long a non-blocking call retries while too few nodes vote.
	WaitForNodes time.Duration
	// FailOnNoQuorum is true if the call waits only for holders, and not for the nodes.
	FailOnNoQuorum bool

	MinHold time.Duration
	// DeferredMinHold takes the place of MinHold in a call for a set, which applies it only once all locks are held.
	DeferredMinHold time.Duration

	// Meta is the text at the end of the lock's value. ResolveLock fills in the default.
	Meta      string
	MetaGiven bool

	Reentrant bool
	Fair      bool

	// Shared is true for a shared (read) lock. It is set by RLock and TryRLock, not by an option.
	Shared bool

	// Standby is true for a candidate in an election, which expects to wait for one holder for a long time.
	Standby bool
}

// ApplyLockOptions applies a list of redlock.LockOption to an empty Lock, and returns that. It is generic
// because the options take a private type of package redlock, which this package cannot name. That type embeds
// Lock.
func ApplyLockOptions[Config ~struct{ Lock }, Option ~func(*Config)](options []Option) Lock {
	if len(options) == 0 {
		return Lock{} // This saves an allocation, since config escapes to the heap.
	}
	var config Config
	for _, option := range options {
		if option != nil {
			option(&config)
		}
	}
	return struct{ Lock }(config).Lock
}

// StandbyOption returns a redlock.LockOption that sets Standby. It is generic for the same reason as ApplyLockOptions.
func StandbyOption[Option ~func(*Config), Config ~struct{ Lock }]() Option {
	return func(config *Config) {
		options := struct{ Lock }(*config)
		options.Standby = true
		*config = Config(options)
	}
}

// DisableWaiting limits the call to one attempt. The option Wait then limits only the wait for silent nodes.
func (o *Lock) DisableWaiting() {
	o.SilentNodeWait = max(o.SilentNodeWait, o.Wait)
	o.Wait = 0
	o.WaitGiven = true
}

// IsTry reports whether the call makes one attempt and does not wait.
func (o *Lock) IsTry() bool { return o.WaitGiven && o.Wait <= 0 }

// ResolveLock fills in o.TTL and o.Meta, and returns an error for each invalid option in o.
func (s *Locker) ResolveLock(o *Lock) []error {
	var faults []error
	if o.TTLGiven {
		faults = append(faults, s.CheckLockTTL("TTL", o.TTL)...)
	} else {
		o.TTL = s.TTL
	}
	if o.LeaseGiven {
		o.TTL = o.Lease
		faults = append(faults, s.CheckLockTTL("Lease", o.Lease)...)
	}
	if o.TTLGiven && o.LeaseGiven {
		faults = append(faults, errors.New(
			"TTL and Lease are mutually exclusive: Lease sets the TTL of a lock that is not renewed"))
	}
	if o.MaxHoldGiven && o.MaxHold <= 0 {
		faults = append(faults, fmt.Errorf("MaxHold %v: must be positive", o.MaxHold))
	}
	if o.MaxHoldGiven && o.LeaseGiven {
		faults = append(faults, errors.New(
			"MaxHold and Lease are mutually exclusive: a lock with a Lease is not renewed"))
	}
	if o.MinHold < 0 || o.MinHold > MaxDuration {
		faults = append(faults, fmt.Errorf("MinHold %v: must be between 0 and 100 years", o.MinHold))
	}
	if o.Wait < 0 {
		faults = append(faults, fmt.Errorf("Wait %v: must not be negative", o.Wait))
	}
	if o.WaitForNodes < 0 {
		faults = append(faults, fmt.Errorf("WaitForNodes %v: must not be negative", o.WaitForNodes))
	}
	if o.WaitForNodes > 0 && o.FailOnNoQuorum {
		faults = append(faults, errors.New("WaitForNodes and FailOnNoQuorum are mutually exclusive"))
	}
	if !o.MetaGiven {
		o.Meta = s.Meta
	}
	return append(faults, checkMeta("Meta", o.Meta)...)
}

// checkMeta returns an error if meta is too long. option is the name to use in the error text.
func checkMeta(option, meta string) []error {
	if err := limits.CheckLength(option, meta, limits.MetaBytes); err != nil {
		return []error{err}
	}
	return nil
}

// ResolveNamedLock is like ResolveLock, but also checks the lock's name. It joins all errors into one
// ErrConfig, or returns nil.
func (s *Locker) ResolveNamedLock(name string, o *Lock) error {
	faults := s.ResolveLock(o)
	if err := s.CheckName(name); err != nil {
		faults = append([]error{err}, faults...)
	}
	return errs.Config(faults)
}

// CheckName returns an error if name is reserved, empty, too long to be locked, or of another group.
func (s *Locker) CheckName(name string) error { return s.checkName(name, limits.NameBytes) }

// CheckNameOrSlot is like CheckName, but also accepts the name of any slot, which has that of its semaphore twice.
func (s *Locker) CheckNameOrSlot(name string) error {
	if _, _, isSlot := keyspace.ParseSlot(name); isSlot {
		return s.checkName(name, keyspace.MaxSlotNameBytes)
	}
	return s.CheckName(name)
}

func (s *Locker) checkName(name string, maxBytes int) error {
	if err := limits.CheckLength("lock name", name, maxBytes); err != nil {
		return err
	}
	switch {
	case s.Keys.IsReserved(name):
		return fmt.Errorf("lock name %s is reserved for internal use", excerpt.Quote(name))
	case name == "":
		return errors.New("lock name is empty")
	}
	return s.checkGroupOf(name)
}
