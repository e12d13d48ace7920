// Fencing demonstrates how fencing tokens prevent a lost update.
//
// Two hosts each add 100 to an account under the same lock. The first is suspended between checking its lock and
// writing. The lock expires, the second host updates the balance, and the first then resumes and writes a stale
// result. A lock alone cannot prevent this, but the data store can reject the write by comparing fencing tokens.
// See store.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/redlock"
)

func main() {
	stage.Main(schema, func(ctx context.Context, s *stage.Stage) error {
		return errors.Join(scenario(ctx, s, account{s.DB, 1}, true), scenario(ctx, s, account{s.DB, 2}, false))
	})
}

func scenario(ctx context.Context, s *stage.Stage, a account, tokens bool) error {
	fmt.Println(map[bool]string{true: "With tokens", false: "Without tokens"}[tokens])
	first, second := s.Host(), s.Host()
	add := func(h *stage.Host, name string, beforeWrite func() error) error {
		return h.Do(ctx, fmt.Sprint("account/", a.id), func(ctx context.Context, lock *redlock.Lock) error {
			token := lock.Token()
			if !tokens {
				token = 0 // With identical tokens, no write is rejected.
			}
			balance, err := a.balance(ctx, token)
			if err == nil {
				err = beforeWrite()
			}
			if err != nil {
				return err
			}
			fmt.Printf("  %s writes %d\n", name, balance+100)
			return a.set(context.WithoutCancel(ctx), token, balance+100) // ctx was checked before the suspension.
		})
	}
	noPause := func() error { return nil }
	err := add(first, "first host", func() error {
		fmt.Println("  first host reads the balance and is suspended")
		first.Disconnect()
		defer first.Reconnect()
		return add(second, "second host", noPause)
	})
	switch {
	case errors.Is(err, errStale):
		fmt.Println("  the stale write is rejected, so the first host retries")
		err = add(first, "first host", noPause)
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("  first host detects too late that its lock was lost")
		err = nil
	}
	if err != nil {
		return err
	}
	balance, err := a.balance(ctx, math.MaxInt64)
	fmt.Printf("=> final balance: %d (expected 200)\n", balance)
	return err
}
