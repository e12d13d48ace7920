// Fencing demonstrates how fencing tokens prevent a lost update.
//
// Two hosts each add 100 to an account under the same lock. The first is suspended between checking its lock and
// writing. The lock expires, the second host updates the balance, and the first then resumes and writes a stale
// result. A lock alone cannot prevent this, but package fence rejects the write. See account.go.
package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/redlock"
)

func main() {
	stage.Main(schema, func(ctx context.Context, s *stage.Stage) error {
		return errors.Join(scenario(ctx, s, account{s.Fences, 1}, true), scenario(ctx, s, account{s.Fences, 2}, false))
	})
}

func scenario(ctx context.Context, s *stage.Stage, a account, tokens bool) error {
	fmt.Println(map[bool]string{true: "With tokens", false: "Without tokens"}[tokens])
	first, second := s.Host(), s.Host()
	add := func(h *stage.Host, name string, beforeWrite func() error) error {
		return h.Do(ctx, fmt.Sprint("account/", a.id), func(ctx context.Context, lock *redlock.Lock) error {
			token := lock.Token()
			if !tokens {
				token = 1 // With identical tokens, no write is rejected.
			}
			// An application would pass the lock and ctx. This host simulates a suspension after its last check of both,
			// so it passes a bare token and a context without cancellation. Only the database can then reject the write.
			holder := fence.Remote(lock.Name(), token)
			return a.update(context.WithoutCancel(ctx), holder, func(balance int) (int, error) {
				if err := beforeWrite(); err != nil {
					return 0, err
				}
				fmt.Printf("  %s writes %d\n", name, balance+100)
				return balance + 100, nil
			})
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
	case errors.Is(err, fence.ErrStale):
		fmt.Println("  the stale write is rejected, so the first host retries")
		err = add(first, "first host", noPause)
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("  first host detects too late that its lock was lost")
		err = nil
	}
	if err != nil {
		return err
	}
	var balance int
	err = s.DB.QueryRowContext(ctx, `SELECT balance FROM account WHERE id = $1`, a.id).Scan(&balance)
	fmt.Printf("=> final balance: %d (expected 200)\n", balance)
	return err
}
