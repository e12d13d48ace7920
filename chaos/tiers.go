package chaos

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/bubble"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/redlocktest"
)

func init() {
	Register(Sim, Player{
		What: "the library on simulated masters, networks, clocks and processes, in simulated time",
		Unit: "schedules", Bubble: true, Kinds: sim.Kinds(),
		Plan: func(seed uint64, cfg Config) fault.Plan { return cfg.only(sim.Plan(seed), sim.Kinds()) },
		Play: func(_ context.Context, t *testing.T, p fault.Plan) Outcome {
			r := sim.Run(t, p)
			return Outcome{r.Header, r.Records, r.Err}
		},
	})
	Register(Stack, Player{
		What: "go-redis and the Lua scripts on embedded nodes, in simulated time",
		Unit: "schedules", Bubble: true, Kinds: bubble.Kinds(),
		Plan: func(seed uint64, cfg Config) fault.Plan { return cfg.only(bubble.Plan(seed), bubble.Kinds()) },
		Play: func(_ context.Context, t *testing.T, p fault.Plan) Outcome {
			r := bubble.Run(t, p)
			return Outcome{r.Header, r.Records, r.Err}
		},
	})
	Register(Processes, Player{
		What: "redis-server processes behind proxies, with clients that are processes",
		Unit: "plans", Kinds: procs.Kinds(), Plan: processPlan, Play: playProcesses,
		Ready: func(context.Context) error {
			if !redlocktest.HasServer() {
				return errors.New("install redis-server (apt install redis-server, brew install redis, …): there is none on the PATH")
			}
			return nil
		},
	})
}

// only draws the faults of a plan anew where some kinds are asked for.
func (cfg Config) only(p fault.Plan, can []fault.Kind) fault.Plan {
	if len(cfg.Faults) == 0 {
		return p
	}
	p.TTLs, p.MinQuarantine = nil, 0 // a majority may lose its data now
	return fault.Generate(p, cfg.Chosen(can), true)
}

// processPlan keeps jumps of clocks, which void C1, to one plan in four.
func processPlan(seed uint64, cfg Config) fault.Plan {
	p := RealTime(Processes, seed, 600*time.Millisecond, cfg)
	kinds := cfg.Chosen(procs.Kinds())
	if p.Persist == "none" {
		kinds = Without(kinds, fault.PowerLoss) // which is a kill there
	}
	if seed%4 != 3 && len(cfg.Faults) == 0 {
		kinds = Without(kinds, fault.Jump)
	}
	return fault.Generate(p, kinds, true)
}

func playProcesses(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	var log *history.Log
	err := procs.Play(ctx, p, func() *history.Log { log = history.NewLog(nil); return log })
	if log == nil {
		return Outcome{Err: err} // nothing was played
	}
	h := Header(p)
	h.Cost = true
	return Outcome{h, log.Records(), err}
}
