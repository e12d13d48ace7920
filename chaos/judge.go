package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// Subject describes a lock implementation for [Judge] to test.
type Subject struct {
	// Name identifies the implementation in reports.
	Name string
	// Take acquires the named lock, blocking until it succeeds or ctx is cancelled. The lock expires after ttl unless
	// it is renewed. ctx is also cancelled when Take returns, so the lifetime of the lock must not depend on it.
	// Take may also give up earlier with an error. A lock counts as stuck only if repeated calls fail.
	Take func(ctx context.Context, name string, ttl time.Duration) (*Taken, error)
	// Tokens indicates that every lock has a fencing token, and enables the fencing checks (C2).
	Tokens bool
	// RoundTrip is the maximum round-trip time of a request, including scheduling delays on a loaded machine. If it is
	// set, liveness (C3) is checked for each call against the same limits as this library: callers must not be left
	// waiting for a free lock or be overtaken. If it is zero, C3 requires only that some caller acquires a free lock.
	RoundTrip time.Duration
}

// Taken is a lock acquired by Subject.Take.
type Taken struct {
	// Unlock releases the lock. It must not be nil. It is called once, even if the lock has expired or was lost.
	Unlock func(ctx context.Context) error
	// Lost is closed when the holder detects that the lock was lost. Leave it nil if the implementation does not report
	// losses.
	Lost <-chan struct{}
	// Until returns the lock's current expiry time, which applies even if Lost has not been closed. If Until is nil,
	// the lock is considered valid until Lost is closed. If both are nil, it is considered valid for one TTL after Take
	// was called. A client stops using the lock when it expires, even if Until later returns a new time.
	Until func() time.Time
	// Token is the fencing token, if Subject.Tokens is set.
	Token uint64
}

// Judge is like [Attack], but tests another lock implementation. It injects faults into the fleet while clients use the
// lock, and checks that no two clients hold a lock at the same time (C1), that fencing tokens protect the store (C2),
// and that a free lock can be acquired (C3). If the implementation tolerates only some kinds of faults, list them in
// cfg.Faults.
//
// The implementation may keep keys after Unlock, such as a fencing counter for each name. A key is a leftover, which
// violates C3, only if it blocks the released lock for half a TTL, or if it has no TTL and the data keeps growing.
//
// After the random plans, Judge runs short directed plans that expose common mistakes, such as an Unlock that does not
// compare the value. It stops at the first directed plan that fails. If the failure matches one of those mistakes,
// [Found.Err] says what to check. These plans are skipped if cfg.Plan is set, and use only faults that cfg.Faults and
// the fleet allow. Real servers need [redlocktest.Proxied] for most of the plans.
//
// Unless cfg.Runs, cfg.Duration or cfg.Floors is set, a random plan lasts ten times cfg.TTL instead of twenty. It ends
// with SCRIPT FLUSH on all nodes, if that fault is allowed. The whole run then takes about 15 s with the default TTL.
//
// Finally, Judge runs a data loss plan, which flushes all nodes while one client holds a lock and others try to acquire
// it. An implementation that relies only on its keys, such as a plain SET NX lock, then grants the lock to a second
// client. [Found.Err] reports that data loss was not tested if the flush did not coincide with a held and contended
// lock, or if the fleet was created by [redlocktest.Before] and cannot be flushed. The data loss plan is skipped if
// cfg.Plan is set, or if cfg.Faults is set and does not include [fault.Flush].
//
// After data loss, the lock must become available again within twice cfg.TTL plus 12 s. Some implementations refuse
// locks for a quarantine period after data loss. Increase cfg.TTL to the length of the quarantine if the quarantine
// exceeds this limit or if Subject.RoundTrip is set.
func Judge(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, lock Subject) (*Found, error) {
	if lock.Take == nil {
		return nil, errors.New("chaos: Subject.Take must not be nil")
	}
	if lock.RoundTrip < 0 {
		return nil, errors.New("chaos: Subject.RoundTrip must not be negative")
	}
	cfg.Work = Exclusive
	cfg, p, err := cfg.forFleet(fleet, lock.Tokens)
	if err != nil {
		return nil, err
	}
	if plan, err := fault.ParsePlan(cfg.Plan); err == nil && (plan.Work == fault.LeaderWork || plan.Work == fault.MaintenanceWork) {
		return nil, fmt.Errorf("chaos: the plan specifies \"work %s\", which Judge does not support: run it against this library with Attack",
			plan.Work)
	}
	locker, target := &subjectLocker{Subject: lock, ttl: cfg.TTL}, &procs.Nodes{Fleet: fleet}
	// The name needs a default, because an empty name stands for this library in reports, and for a handwritten history.
	lock.Name = cmp.Or(lock.Name, "unnamed")
	p.subject = lock.Name
	p.What = "the lock implementation " + lock.Name + " on your own nodes"
	p.replayFormat = "to replay: pass the Config returned by chaos.Load(%q, cfg) to chaos.Judge"
	p.Play = func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		p.Fencing = p.Fencing && lock.Tokens
		warmUp(ctx, p, locker)
		s := inProcessStage(p, target, retryingLocker{locker}, func(int) workload.Locker { return locker })
		s.Keys = func(ctx context.Context) (map[string]stage.Key, error) { return subjectKeys(ctx, fleet) }
		o := s.Play(ctx)
		o.Header.Lock = lock.Name
		o.Header.RoundTrip = lock.RoundTrip
		if locker.missingUnlock.Load() {
			o.Err = errors.Join(errNoUnlock, o.Err)
		}
		return Outcome(o)
	}
	if cfg.Runs == 0 && cfg.Duration == 0 && cfg.Floors.None() {
		p.Plan = firstHalfOf(p.Plan)
		if slices.Contains(cfg.Chosen(p.Kinds), fault.ScriptFlush) {
			p.Plan = endingWithScriptFlush(p.Plan)
		}
	}
	found := runUntilCovered(ctx, nil, cfg, p)
	if cfg.Plan == "" {
		runDirectedPlans(ctx, cfg, p, lock.Tokens, found)
	}
	if !cfg.wantsDataLoss() {
		return found, ctx.Err()
	}
	if !fleet.Abilities().Empty {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossUnsupported))
	} else if missed := runDataLossPlan(ctx, cfg, p, found); missed {
		found.addCheck(untestedDataLoss(cfg.Seed, dataLossMissed))
	}
	return found, ctx.Err()
}

// subjectKeys describes the keys that a Subject may have written. Existing servers can have other clients, so only the
// keys that contain one of the suite's lock names count there.
func subjectKeys(ctx context.Context, fleet *redlocktest.Fleet) (map[string]stage.Key, error) {
	pattern := "*chaos/*"
	if fleet.Abilities().Empty {
		pattern = "*"
	}
	return procs.Admins(fleet).Keys(ctx, pattern)
}

// firstHalfOf returns a generator of plans that end halfway, which leaves time for the directed plans in a default run.
func firstHalfOf(generate func(uint64, Config) fault.Plan) func(uint64, Config) fault.Plan {
	return func(seed uint64, cfg Config) fault.Plan {
		p := generate(seed, cfg)
		p.Duration /= 2
		p.Faults = slices.DeleteFunc(p.Faults, func(f fault.Fault) bool { return f.At >= p.Duration-p.TTL })
		return p
	}
}

// endingWithScriptFlush returns a generator of plans that finally flush the scripts of all nodes. A default run has a
// single random plan, which would often leave a lock's handling of NOSCRIPT untested.
func endingWithScriptFlush(generate func(uint64, Config) fault.Plan) func(uint64, Config) fault.Plan {
	return func(seed uint64, cfg Config) fault.Plan {
		p := generate(seed, cfg)
		at := p.Duration - p.TTL
		for _, f := range p.Faults {
			at = max(at, f.At+f.For+p.TTL/50) // A node that is under another fault may not accept the command.
		}
		p.Duration = max(p.Duration, at+p.TTL/10)
		return fault.With(p, fault.Fault{Kind: fault.ScriptFlush, Nodes: firstNodes(p.Nodes), At: at})
	}
}

// warmUp acquires and releases a lock, so that a plan does not begin during the quarantine of new nodes. The result is
// discarded, because the plan itself detects a lock that is never granted.
func warmUp(ctx context.Context, p fault.Plan, locker workload.Locker) {
	stage.Recover(ctx, locker, "chaos/warmup", workload.How{}, stage.Bound(p), history.NewLog(nil))
}
