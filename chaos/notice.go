package chaos

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// withErrorNotices returns a planRunner that passes the first error of each real-time plan to cfg.Notify. It reports a
// failed fault before the plan ends, because the recovery phase can wait for a missing node for more than a minute.
func (cfg Config) withErrorNotices(run planRunner) planRunner {
	if cfg.Notify == nil {
		return run
	}
	return func(ctx context.Context, t *testing.T, plan fault.Plan) Outcome {
		var once sync.Once
		notify := func(problem string, err error) {
			if ctx.Err() != nil {
				return // The signal that interrupted the run may also have terminated the servers.
			}
			once.Do(func() {
				cfg.Notify(fmt.Sprintf("%s: the plan with seed %d %s: %s", cfg.Tier, plan.Seed, problem, abbreviate(err)))
			})
		}
		notifyInvalid := func(err error) { notify("is invalid and will finish without adding coverage", err) }
		o := run(nemesis.WithFailureHandler(ctx, notifyInvalid), t, plan)
		switch {
		case o.Err == nil:
		case o.Header.Version == 0:
			notify("could not start", o.Err)
		default:
			notify("ended with an error", o.Err)
		}
		return o
	}
}

// abbreviate fits an error on one short line, even if it quotes the log of a server. It omits the middle of a long
// error, because the start names the operation that failed and the end usually gives the cause.
func abbreviate(err error) string {
	const keptAtEachEnd = 120
	line := []rune(strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(strings.TrimSpace(err.Error())))
	if len(line) <= 2*keptAtEachEnd {
		return string(line)
	}
	return string(line[:keptAtEachEnd]) + " [...] " + string(line[len(line)-keptAtEachEnd:])
}
