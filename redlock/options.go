package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Option is an option of a Locker.
type Option func(*config)

type config struct {
	ttl           time.Duration
	maxTTL        time.Duration // for a fleet that has none; zero: the TTL
	limit         time.Duration // of the TTL of a lock; never if that is left to the nodes
	minQuarantine time.Duration
	drift         float64
	nodeTimeout   time.Duration // zero: derived from the TTL
	prefix        string
	guard         bool
	fencing       bool
	retry         func(attempt int) time.Duration
	revocation    bool
	early         bool     // Unlock does not wait for answers
	names         []string // of the nodes; nil: their addresses
	observe       func(context.Context, Event)
	log           *slog.Logger
}

// WithTTL sets how long a lock lives on the nodes; the default is 10 s. A lock is renewed
// every third of its TTL. If a holder crashes, the next one waits up to a TTL.
func WithTTL(d time.Duration) Option { return func(c *config) { c.ttl = d } }

// WithMaxTTL sets the longest TTL or Lease that this Locker asks for. Without it, the limit is
// the MaxTTL of the fleet, which no Locker exceeds: see [Locker.SetMaxTTL]. Nodes of which none
// has a MaxTTL yet get that of their first client: d, or without this option its TTL.
//
// Where the fleet cannot be asked (WithoutRestartGuard, NewNodes), the default limit is the TTL.
func WithMaxTTL(d time.Duration) Option { return func(c *config) { c.maxTTL = d } }

// WithMinQuarantine sets the shortest time that a node which may have forgotten locks sits
// out, for when the MaxTTL of the fleet is shorter. The default is 10 s: locks up to that length are
// safe even if all nodes lose everything (R9). A round that takes longer is not counted. Less
// is for tests that restart nodes in real time; all clients of the nodes must then agree.
func WithMinQuarantine(d time.Duration) Option { return func(c *config) { c.minQuarantine = d } }

// WithoutRestartGuard lets a node vote even if it may have forgotten locks. Then two
// clients can hold the same lock after a node restarts empty or is flushed. A node that
// lost a lock does not get it back while the lock is held. A token may also be smaller
// than an earlier one, since a node that forgot its counters does not ask the others:
// tokens then rise only as far as the clocks of the clients agree.
//
// Use it only for nodes that are known never to forget, and for a Redis Cluster as a
// node.
func WithoutRestartGuard() Option { return func(c *config) { c.guard = false } }

// WithoutFencing switches fencing tokens off: Token is 0.
func WithoutFencing() Option { return func(c *config) { c.fencing = false } }

// WithObserver calls f for each Event. f is called from many goroutines and must not
// block. By default there is no observer. Two modules make metrics from the events:
// github.com/quorumlock/redlock/otel for OpenTelemetry, which also makes spans, and
// github.com/quorumlock/redlock/prometheus.
func WithObserver(f func(context.Context, Event)) Option { return func(c *config) { c.observe = f } }

// WithRevocation tells a holder at once when ForceUnlock, or the command `redlock
// unlock`, takes its lock away. The lock is lost then. Without this option the holder
// learns it from its next renewal, up to a third of the TTL later. The option costs a
// subscription on every node for as long as a lock is held.
func WithRevocation() Option { return func(c *config) { c.revocation = true } }

// WithDrift sets by how much the clocks of nodes and holder may differ in rate. The
// default is 0.01, which is 1 %. A lock is valid for its TTL less this part and 2 ms. Above
// a third, locks are renewed more often, after half of that time.
func WithDrift(factor float64) Option { return func(c *config) { c.drift = factor } }

// WithNodeTimeout sets how long a node may be silent while a request waits, whatever time-outs
// the client has. It must be more than a round trip. The default is a twentieth of the TTL, but
// at least 10 ms and at most 250 ms. Nodes given to NewNodes limit their requests themselves:
// give their limit here if it is longer, or the Locker takes their answers for a sign of overload.
func WithNodeTimeout(d time.Duration) Option { return func(c *config) { c.nodeTimeout = d } }

// WithKeyPrefix puts s before every name to make its key. The default is no prefix.
func WithKeyPrefix(s string) Option { return func(c *config) { c.prefix = s } }

// WithRetry sets the pause between two rounds of a Lock that nothing wakes. That is so
// while too few nodes vote, and with nodes that cannot
// send messages. In an outage the waiters of a Locker that stand in no queue ask one after the
// other, with that pause (at most a second) between them. attempt counts from 1. The default grows
// from 2 ms to 100 ms, and varies at random by half up or down. The pause ends early when the holder's
// TTL runs out. TryLock pauses so too, for at most a node timeout, when several clients try at once.
// Let the pause vary, so that they do not meet again.
func WithRetry(backoff func(attempt int) time.Duration) Option {
	return func(c *config) { c.retry = backoff }
}

// WithEarlyUnlock lets Unlock return once the release has left for the nodes, without
// their answers. That saves a round trip, which counts if the nodes are far away. Unlock
// then does not tell whether the release was confirmed, or the lock lost at the last
// moment. With a ctx that has ended, and while a MinHold lasts, Unlock waits for the nodes
// as usual. A program that exits at once should close its Locker before, see Unlock.
func WithEarlyUnlock() Option { return func(c *config) { c.early = true } }

// WithNodeNames sets the names of the nodes of New or Open in errors, events and logs, in
// the order of the nodes. The default is the address of the client. go-redis does not
// tell the address of a Sentinel client; such a node is called "sentinel#3" if it is the
// third.
func WithNodeNames(names ...string) Option {
	return func(c *config) { c.names = append([]string{}, names...) }
}

// WithLogger logs what the caller cannot learn from a return value. By default nothing is
// logged.
//
//   - Warning: a lock was lost or forgotten; a node is left out, is in quarantine, or
//     has settled without enough of the other nodes; the release of a Do was not confirmed.
//   - Info: a node is back.
//   - Debug: a token was written back; a renewal failed and is tried again.
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// checkNames returns what is wrong with the names of n nodes.
func (c *config) checkNames(n int) []error {
	if c.names == nil {
		return nil
	}
	var faults []error
	if len(c.names) != n {
		faults = append(faults, fmt.Errorf("%d node names for %d nodes", len(c.names), n))
	}
	for i, name := range c.names {
		if name == "" {
			faults = append(faults, fmt.Errorf("node %d: its name is empty", i+1))
		} else if slices.Contains(c.names[:i], name) {
			faults = append(faults, fmt.Errorf("node %d: another is named %q too", i+1, name))
		}
	}
	return faults
}

// nodeName is the name of node i. It is empty for the default.
func (c *config) nodeName(i int) string {
	if c.names == nil {
		return ""
	}
	return c.names[i]
}

func defaultRetry(attempt int) time.Duration {
	const first, last = 2 * time.Millisecond, 100 * time.Millisecond
	pause := last
	if attempt < 6 {
		pause = min(first<<attempt, last)
	}
	return pause/2 + rand.N(pause)
}

const (
	defaultTTL = 10 * time.Second
	century    = 100 * 365 * 24 * time.Hour // sums of longer times overflow
)

// longestTimeout is the default node timeout of long TTLs.
const longestTimeout = 250 * time.Millisecond

func newConfig(opts []Option) (config, []error) {
	c := config{ttl: defaultTTL, minQuarantine: defaultTTL, drift: 0.01, guard: true, fencing: true, retry: defaultRetry, log: slog.New(slog.DiscardHandler)}
	for _, opt := range opts {
		if opt != nil {
			opt(&c)
		}
	}
	var faults []error
	if c.ttl <= 0 {
		faults = append(faults, fmt.Errorf("TTL %v: must be above 0", c.ttl))
	}
	if c.drift < 0 || c.drift >= 1 || c.drift != c.drift {
		faults = append(faults, fmt.Errorf("drift factor %v: must be at least 0 and below 1 (0.01 is 1 %%)", c.drift))
	}
	if c.nodeTimeout < 0 {
		faults = append(faults, fmt.Errorf("node timeout %v: must be above 0", c.nodeTimeout))
	}
	if c.nodeTimeout == 0 {
		c.nodeTimeout = max(10*time.Millisecond, min(c.ttl/20, longestTimeout))
	}
	switch c.limit = cmp.Or(c.maxTTL, c.ttl); {
	case c.maxTTL != 0:
	case c.guard:
		c.maxTTL, c.limit = c.ttl, never
	default:
		c.maxTTL = c.ttl
	}
	if c.maxTTL < c.ttl {
		faults = append(faults, fmt.Errorf("TTL %v: is above the MaxTTL of %v", c.ttl, c.maxTTL))
	}
	if c.retry == nil {
		faults = append(faults, errors.New("retry function is nil"))
	}
	if c.log == nil {
		faults = append(faults, errors.New("logger is nil"))
	}
	if len(faults) == 0 {
		faults = c.usable("TTL", c.ttl)
	}
	if len(faults) == 0 {
		faults = c.usable("MaxTTL", c.maxTTL)
	}
	if len(faults) == 0 && c.minQuarantine != defaultTTL {
		faults = c.usable("MinQuarantine", c.minQuarantine)
	}
	return c, faults
}

// usable returns an error if a lock of this TTL could not be used: one round takes up to
// a node timeout, and an unlock or extension takes another.
func (c *config) usable(what string, ttl time.Duration) []error {
	if ttl > century {
		return []error{fmt.Errorf("%s %v: must not be above 100 years", what, ttl)}
	}
	if valid := ttl - quorum.Drift(ttl, c.drift); valid <= 2*c.nodeTimeout {
		return []error{fmt.Errorf("%s %v: what is left of it after drift (%v) must exceed two node timeouts of %v: raise the %s or lower the node timeout",
			what, ttl, valid, c.nodeTimeout, what)}
	}
	return nil
}

// allowed returns an error if a lock may not have this TTL.
func (c *config) allowed(what string, ttl time.Duration) []error {
	switch {
	case ttl <= 0:
		return []error{fmt.Errorf("%s %v: must be above 0", what, ttl)}
	case ttl > c.limit:
		return []error{fmt.Errorf("%s %v: is above the MaxTTL of %v: raise WithMaxTTL, and that of the nodes with redlock init --max-ttl %v", what, ttl, c.limit, ttl)}
	}
	return c.usable(what, ttl)
}

// LockOption is an option of one lock.
type LockOption func(*lockConfig)

type lockConfig struct {
	ttl       time.Duration
	own       bool // the TTL option was given
	lease     time.Duration
	leased    bool
	minHold   time.Duration
	maxHold   time.Duration
	capped    bool // the MaxHold option was given
	waits     bool
	wait      time.Duration
	meta      string
	reentrant bool
	fair      bool
	shared    bool   // no option: set by RLock
	old       string // no option: the value that a Resume replaces
}

// once reports whether the call makes one round, and does not wait.
func (c *lockConfig) once() bool { return c.waits && c.wait <= 0 }

// Lease gives the lock a fixed length d, in place of the TTL. The lock does not renew
// itself. d must not exceed the MaxTTL.
func Lease(d time.Duration) LockOption {
	return func(c *lockConfig) { c.lease, c.leased = d, true }
}

// TTL sets the TTL of this lock, in place of the one from WithTTL. The lock is renewed
// every third of d. d must not exceed the MaxTTL.
func TTL(d time.Duration) LockOption {
	return func(c *lockConfig) { c.ttl, c.own = d, true }
}

// MaxHold stops the renewal of a lock when d has passed since it was acquired. The lock
// is lost at the Until that it has then, at most a TTL later. On Linux, d includes the time
// for which the machine was suspended.
func MaxHold(d time.Duration) LockOption {
	return func(c *lockConfig) { c.maxHold, c.capped = d, true }
}

// MinHold keeps the name taken until d after the lock was acquired, even if Unlock or Close comes
// earlier. So a short job that several hosts try at about the same time runs on only one of them.
//
// Unlock does not wait until then: it ends the lock as usual, and the nodes that have the lock keep the name
// for the rest of the time, also after the program has exited. ForceUnlock frees it at once. d may exceed the MaxTTL.
// But nobody renews the name, so it is free earlier once a majority is without it: if the lock was won
// by a bare majority, one node that loses its data is enough, after its quarantine.
//
// The release starts the hold, and Unlock returns nil only if a majority has confirmed that. There is no
// hold if the holder dies, if the lock is lost, as at the end of a Lease or MaxHold, or if the call for
// a set fails. But Close judges each name of a set by itself: if only its release shows that one was
// lost, the others are kept. Detach does not pass the hold on to Resume. On Linux, d includes the time
// for which the machine was suspended.
func MinHold(d time.Duration) LockOption { return func(c *lockConfig) { c.minHold = d } }

// Reentrant lets a holder lock the same name again. If ctx descends from the Context of a
// lock that this Locker holds on the name, Lock returns another handle of that lock at
// once. Unlock each handle once; the last one releases the lock. Goroutines that share
// the Context of a held lock all get a handle, and do not exclude each other.
//
// RLock inside an exclusive lock gives a handle of that lock, so nobody else can read
// until all handles are unlocked. Lock inside a shared lock returns ErrHeld.
func Reentrant() LockOption { return func(c *lockConfig) { c.reentrant = true } }

// Fair serves all waiters that use Fair in the order in which they came, by the clocks of
// the nodes. Without Fair, a newcomer may take the lock in the moment between two
// holders, until the first waiter has waited 50 ms. Fair costs one more round trip when nobody
// waits. Permits that are released in quick succession keep the order only roughly: see
// docs/operations.md.
//
// A waiter whose process died or was cut off loses its place after three tenths of the
// TTL, at most 3 s. There is no order if the nodes cannot send messages (docs/rules.md,
// R13).
func Fair() LockOption { return func(c *lockConfig) { c.fair = true } }

// Wait limits how long Lock waits, in addition to its ctx. With 0, Lock makes one round,
// as TryLock does. While a majority of the nodes answers, the call ends at most a round trip
// after d. Only its first attempt runs to its decision, however long that takes.
func Wait(d time.Duration) LockOption {
	return func(c *lockConfig) { c.wait, c.waits = d, true }
}

// Meta attaches a text that Inspect shows, such as a host name or a job number. The text
// is part of the lock's value on the nodes, so keep it short: at most 1024 bytes.
func Meta(s string) LockOption { return func(c *lockConfig) { c.meta = s } }

func (c *config) lockConfig(name string, opts []LockOption) (lockConfig, error) {
	lc, faults := c.lockOptions(opts)
	if err := c.checkName(name); err != nil {
		faults = append([]error{err}, faults...)
	}
	return lc, configError(faults)
}

// lockOptions applies the options of a lock, and returns what is wrong with them.
func (c *config) lockOptions(opts []LockOption) (lockConfig, []error) {
	lc := lockConfig{ttl: c.ttl}
	for _, opt := range opts {
		if opt != nil {
			opt(&lc)
		}
	}
	var faults []error
	if lc.own {
		faults = append(faults, c.allowed("TTL", lc.ttl)...)
	}
	if lc.leased {
		lc.ttl = lc.lease
		faults = append(faults, c.allowed("Lease", lc.ttl)...)
	}
	if lc.own && lc.leased {
		faults = append(faults, errors.New("TTL and Lease exclude each other: a Lease is the TTL of a lock that is not renewed"))
	}
	if lc.capped && lc.maxHold <= 0 {
		faults = append(faults, fmt.Errorf("MaxHold %v: must be above 0", lc.maxHold))
	}
	if lc.capped && lc.leased {
		faults = append(faults, errors.New("MaxHold and Lease exclude each other: a Lease is not renewed"))
	}
	if lc.minHold < 0 || lc.minHold > century {
		faults = append(faults, fmt.Errorf("MinHold %v: must be from 0 to 100 years", lc.minHold))
	}
	if lc.wait < 0 {
		faults = append(faults, fmt.Errorf("Wait %v: must not be below 0", lc.wait))
	}
	if len(lc.meta) > maxMeta {
		faults = append(faults, fmt.Errorf("Meta of %d bytes: at most %d", len(lc.meta), maxMeta))
	}
	return lc, faults
}

const maxMeta = 1024

const maxName = 64 << 10 // a longer name would delay all other requests to the node

// checkName refuses names that cannot be locked.
func (c *config) checkName(name string) error {
	switch key := c.prefix + name; {
	case key == node.EpochKey, key == node.IdentityKey, key == node.TTLsKey, key == node.CountersKey, key == node.EvictionsKey,
		strings.HasPrefix(key, node.QueuePrefix), strings.HasPrefix(key, node.ReadersPrefix):
		return fmt.Errorf("the name %q is a key that this library keeps for itself", name)
	}
	if name == "" {
		return errors.New("the name is empty")
	}
	if len(name) > maxName {
		return fmt.Errorf("a name of %d bytes: at most %d", len(name), maxName)
	}
	return nil
}
