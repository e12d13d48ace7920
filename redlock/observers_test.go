package redlock_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

func TestEveryObserverIsCalledInOrder(t *testing.T) {
	var calls []string
	observer := func(name string) redlock.Option {
		return redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.AcquireEnded {
				calls = append(calls, name)
			}
		})
	}
	options := []redlock.Option{observer("a"), redlock.WithObserver(nil), observer("b"), observer("c")}
	modelNodes(1).run(t, func(f *client) {
		for range 2 { // Lockers may share their options.
			calls = nil
			c := f.newClient(options...)
			c.assertNoError(c.Do(background, "x", doNothing))
			c.assertEqual("calls", fmt.Sprint(calls), "[a b c]")
		}
	})
}
