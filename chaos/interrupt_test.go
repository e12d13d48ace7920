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

// unreachableLocker is a Locker whose servers are down. Its calls block until they are cancelled.
type unreachableLocker struct{}

func (unreachableLocker) Refused(error) bool { return false }

func (unreachableLocker) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// An interrupted run stops immediately, and reports only the violations that occurred before the interruption.
func TestInterruptedPlan(t *testing.T) {
	plan, err := fault.ParsePlan("tier sim\nnodes 3\nclients 2\nnames 1\nttl 1s\nduration 10s\nguard on\n")
	require.NoError(t, err)
	bound := stage.Bound(plan)
	hold := history.Record{Kind: history.Hold, Name: "x", Return: 1, End: 2, How: history.Released}
	for name, c := range map[string]struct {
		interruptAt    time.Duration
		earlierRecords []history.Record
		want           check.Kind
	}{
		"while clients work":      {interruptAt: time.Second},
		"during recovery":         {interruptAt: plan.Duration + bound/2},
		"after a double grant":    {interruptAt: time.Second, earlierRecords: []history.Record{hold, hold}, want: check.DoubleGrant},
		"after a failed recovery": {interruptAt: plan.Duration + 2*bound, want: check.Stuck},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), c.interruptAt)
			defer stop()
			s := stage.Stage{
				Plan: plan, Log: history.NewLog(nil), Store: &workload.Memory{}, Fresh: unreachableLocker{},
				Work: func(ctx context.Context) { <-ctx.Done() },
				Left: func(context.Context) ([]string, error) { return []string{"key"}, errors.New("gone") },
			}
			for _, r := range c.earlierRecords {
				s.Log.Add(r)
			}
			result := s.Play(ctx)
			if result.Err != nil || s.Log.Now() > c.interruptAt+plan.TTL/10 {
				t.Errorf("%s: ended at %v with %v", name, s.Log.Now(), result.Err)
			}
			sum := check.Records(result.Header, result.Records, check.Tally{})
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

// A plan that fails to start because the run was cancelled is neither counted nor reported as an error.
func TestInterruptedStart(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	found := runPlans(ctx, nil, Config{}, fakePlayer(func(fault.Plan) Outcome {
		stop()
		return Outcome{Err: errors.New("the server was terminated")}
	}))
	if found.Runs != 0 || strings.Contains(found.Err().Error(), "terminated") {
		t.Errorf("%d runs: %v", found.Runs, found.Err())
	}
}
