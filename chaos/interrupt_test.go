package chaos

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
)

// deadLocker is a Locker whose servers are gone.
type deadLocker struct{}

func (deadLocker) Refused(error) bool { return false }

func (deadLocker) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// An interrupted run stops at once, and reports only what went wrong before the interruption.
func TestInterruptedPlan(t *testing.T) {
	plan, err := fault.ParsePlan("tier sim\nnodes 3\nclients 2\nnames 1\nttl 1s\nduration 10s\nguard on\n")
	require.NoError(t, err)
	bound := stage.Bound(plan)
	hold := history.Record{Kind: history.Hold, Name: "x", Return: 1, End: 2, How: history.Released}
	for name, c := range map[string]struct {
		after  time.Duration
		before []history.Record
		want   check.Kind
	}{
		"while clients work":      {after: time.Second},
		"while names recover":     {after: plan.Duration + bound/2},
		"after a double grant":    {after: time.Second, before: []history.Record{hold, hold}, want: check.DoubleGrant},
		"after a failed recovery": {after: plan.Duration + 2*bound, want: check.Stuck},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), c.after)
			defer stop()
			s := stage.Stage{
				Plan: plan, Log: history.NewLog(nil), Store: &workload.Memory{}, Fresh: deadLocker{},
				Work: func(ctx context.Context) { <-ctx.Done() },
				Left: func(context.Context) ([]string, error) { return []string{"key"}, errors.New("gone") },
			}
			for _, r := range c.before {
				s.Log.Add(r)
			}
			played := s.Play(ctx)
			if played.Err != nil || s.Log.Now() > c.after+plan.TTL/10 {
				t.Errorf("%s: ended at %v with %v", name, s.Log.Now(), played.Err)
			}
			sum := check.Records(played.Header, played.Records, check.Tally{})
			var got check.Kind
			if found := sum.Violations(); len(found) > 0 {
				got = found[0].Kind
			}
			if got != c.want || (sum.Verdict == check.True) != (c.want == "") || !sum.Result("leftovers").Waived {
				t.Errorf("%s: %+v", name, sum.Results)
			}
		})
	}
}

// A plan that could not begin because the run was ended is no error of the run.
func TestInterruptedStart(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	found := play(ctx, nil, Config{}, fakePlayer(func(fault.Plan) Outcome {
		stop()
		return Outcome{Err: errors.New("the server was terminated")}
	}))
	if found.Runs != 0 || strings.Contains(found.Err().Error(), "terminated") {
		t.Errorf("%d runs: %v", found.Runs, found.Err())
	}
}
