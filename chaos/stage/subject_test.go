package stage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fakeSubject is an in-memory lock that counts its acquisitions.
type fakeSubject struct {
	workload.Locker
	// retryInterval is how long a call sleeps if the lock is held. The sleep ignores the context.
	retryInterval time.Duration
	// cooldown is how long the lock refuses calls after an acquisition, like a client with a rate limit.
	cooldown time.Duration

	held      atomic.Bool
	grants    atomic.Int64
	lastGrant atomic.Int64
}

type fakeHold struct {
	workload.Held
	subject *fakeSubject
}

func (f *fakeSubject) Lock(ctx context.Context, _ string, _ workload.How) (workload.Held, error) {
	for ; ctx.Err() == nil; time.Sleep(max(f.retryInterval, time.Millisecond)) {
		if time.Since(time.Unix(0, f.lastGrant.Load())) >= f.cooldown && f.held.CompareAndSwap(false, true) {
			f.grants.Add(1)
			f.lastGrant.Store(time.Now().UnixNano())
			return fakeHold{subject: f}, nil
		}
	}
	return nil, ctx.Err()
}

func (h fakeHold) Unlock(context.Context) error {
	h.subject.held.Store(false)
	return nil
}

// leftoversOf checks the keys of a lock, and returns the number of findings and how long the check took.
func leftoversOf(t *testing.T, f *fakeSubject, keys func() (map[string]Key, error)) (findings int, took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		s := Stage{Plan: fault.Plan{Tier: "nodes", Nodes: 1, TTL: 600 * time.Millisecond}, Fresh: f, Log: history.NewLog(nil)}
		s.Keys = func(context.Context) (map[string]Key, error) { return keys() }
		began := time.Now()
		require.NoError(t, s.checkSubjectKeys(t.Context(), "chaos/1"))
		findings, took = len(s.Log.Records()), time.Since(began)
	})
	return findings, took
}

func TestOnlyUnboundedGrowthIsALeftover(t *testing.T) {
	for name, c := range map[string]struct {
		size func(grants int64) int64
		want int
	}{
		"stream with MAXLEN ~ 1000": {func(grants int64) int64 { return min(grants, 1000+grants%100) }, 0},
		"untrimmed stream":          {func(grants int64) int64 { return grants }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fakeSubject{retryInterval: 200 * time.Millisecond}
			findings, took := leftoversOf(t, f, func() (map[string]Key, error) {
				return map[string]Key{"log": {Size: c.size(f.grants.Load())}}, nil
			})
			require.Equal(t, "findings", findings, c.want)
			if took > 20*time.Second {
				t.Errorf("the check took %v", took)
			}
		})
	}
}

func TestTheSearchForGrowthGivesUpOnASlowLock(t *testing.T) {
	f := &fakeSubject{cooldown: 200 * time.Millisecond}
	findings, took := leftoversOf(t, f, func() (map[string]Key, error) {
		keys := make(map[string]Key)
		for i := range min(f.grants.Load(), 1000) {
			keys[fmt.Sprint(i)] = Key{}
		}
		return keys, nil
	})
	if findings > 0 || took > 30*time.Second {
		t.Errorf("got %d findings after %v", findings, took)
	}
}

func TestAnUnrelatedKeyIsNotBlamedForARateLimit(t *testing.T) {
	findings, _ := leftoversOf(t, &fakeSubject{cooldown: time.Second}, func() (map[string]Key, error) {
		return map[string]Key{"config": {Size: 1}}, nil
	})
	require.Equal(t, "findings", findings, 0)
}

func TestAFailedScanIsRetried(t *testing.T) {
	scans := 0
	findings, _ := leftoversOf(t, &fakeSubject{}, func() (map[string]Key, error) {
		if scans++; scans%2 == 1 {
			return nil, errors.New("i/o timeout")
		}
		return nil, nil
	})
	require.Equal(t, "findings", findings, 0)
}
