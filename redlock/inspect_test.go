package redlock_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A Locker lists three of five nodes. Two of them were emptied, and the one that knows the size of
// the fleet is silent while New runs. The lock is held on that node and on the two that are not listed.
func TestOperatorCallsRefuseAPartialListThatNewCouldNotSee(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx := t.Context()
		fleet := redlocktest.New(t, 5, redlocktest.Piped())
		holder, err := redlock.New(fleet.Clients(), redlock.WithTTL(time.Minute))
		must(err)
		must(holder.Bootstrap(ctx))
		k, err := holder.Lock(ctx, "deploy")
		must(err)
		_, err = k.Detach()
		must(err)
		must(holder.Close())
		must(fleet.Node(0).RestartEmpty())
		must(fleet.Node(1).RestartEmpty())

		fleet.Node(2).Pause()
		partial, err := redlock.New(fleet.Clients()[:3])
		must(err)
		defer partial.Close()
		fleet.Node(2).Resume()
		time.Sleep(2 * time.Second) // The Locker finds the node again.

		errs := map[string]error{}
		_, errs["Inspect"] = partial.Inspect(ctx, "deploy")
		_, errs["List"] = partial.List(ctx, "")
		_, errs["Semaphore.Inspect"] = partial.Semaphore("gpu", 2).Inspect(ctx)
		errs["ForceUnlock"] = partial.ForceUnlock(ctx, "deploy")
		errs["Semaphore.ForceUnlock"] = partial.Semaphore("gpu", 2).ForceUnlock(ctx)
		for call, err := range errs {
			if !errors.Is(err, redlock.ErrConfig) {
				t.Errorf("%s: %v, want ErrConfig", call, err)
			}
		}
	})
}
