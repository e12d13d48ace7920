// Fencing shows what a lock cannot do alone, and how its token helps.
//
// Two hosts add 100 to an account, each under the same lock. The first is suspended after
// its last look at the lock and before its write. Its lock runs out, the second adds its
// 100, and the first goes on and writes what it had worked out before. No lock can prevent
// that; the store can, if it is given the token of the lock: see store.go.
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
		return errors.Join(play(ctx, s, account{s.DB, 1}, true), play(ctx, s, account{s.DB, 2}, false))
	})
}

func play(ctx context.Context, s *stage.Stage, a account, tokens bool) error {
	fmt.Println(map[bool]string{true: "With tokens", false: "Without tokens"}[tokens])
	first, second := s.Host(), s.Host()
	add := func(h *stage.Host, who string, between func() error) error {
		return h.Do(ctx, fmt.Sprint("account/", a.id), func(ctx context.Context, k *redlock.Lock) error {
			token := k.Token()
			if !tokens {
				token = 0 // the same for all: nobody is refused
			}
			balance, err := a.balance(ctx, token)
			if err == nil {
				err = between()
			}
			if err != nil {
				return err
			}
			fmt.Printf("  %s writes %d\n", who, balance+100)
			return a.set(context.WithoutCancel(ctx), token, balance+100) // it has looked at ctx before it was suspended
		})
	}
	atOnce := func() error { return nil }
	err := add(first, "first", func() error {
		fmt.Println("  first has read the balance, and is suspended")
		first.CutOff()
		defer first.Reconnect()
		return add(second, "second", atOnce)
	})
	switch {
	case errors.Is(err, errStale):
		fmt.Println("  first is refused, and begins again")
		err = add(first, "first", atOnce)
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("  first learns too late that its lock was lost")
		err = nil
	}
	if err != nil {
		return err
	}
	balance, err := a.balance(ctx, math.MaxInt64)
	fmt.Printf("=> the account has %d of 200\n", balance)
	return err
}
