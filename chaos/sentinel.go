package chaos

import (
	"context"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/sentinel"
)

func init() {
	routine := &maintenancePlanner{kinds: sentinel.Kinds(), generate: func(seed uint64, _ Config, kinds []fault.Kind) fault.Plan {
		return sentinel.MaintenancePlan(seed, kinds)
	}}
	Register(Sentinel, Player{
		What: "a master, two replicas and three Sentinels, running as redis-server processes",
		Unit: "plans", Kinds: sentinel.Kinds(), Can: new(sentinel.Target).Can,
		Play: runBehindSentinel, Ready: requireServer, maintenance: routine,
		Plan: func(seed uint64, cfg Config) fault.Plan {
			p := routine.plan(seed, cfg)
			if cfg.Work != "" {
				// Other workloads get the same faults, but are allowed to lose their locks.
				p.MaxPause = 0
				p.LongTTL = 0
			}
			return p
		},
	})
}

// runBehindSentinel starts a Sentinel deployment, runs a plan on it, and stops it.
func runBehindSentinel(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	target, err := sentinel.Start()
	if err != nil {
		return Outcome{Err: err}
	}
	defer target.Close()
	return runAtURL(ctx, p, target, target.URL())
}
