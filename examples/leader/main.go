// Leader runs an election among three hosts. The first leader crashes and the second resigns. The third is
// suspended and attempts a write after being replaced, which package fence rejects. See candidate.go for the
// implementation.
package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/leader"
)

func main() { stage.Main(schema, scenario) }

func scenario(ctx context.Context, s *stage.Stage) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var terms atomic.Int64
	successorWrote, done := make(chan error), make(chan error)
	for _, name := range []string{"host-a", "host-b", "host-c"} {
		host := s.Host()
		work := func(leading context.Context, term *leader.Term) error {
			fmt.Println(name, "is elected with token", term.Token())
			switch terms.Add(1) {
			case 1:
				fmt.Println(name, "crashes")
				host.Disconnect()
			case 2:
				return errors.New("disk full on " + name)
			case 3:
				fmt.Println(name, "is suspended just before writing")
				host.Disconnect()
				cancel(errors.Join(<-successorWrote, write(ctx, s.Fences, term)))
			case 4:
				fmt.Println(name, "writes")
				successorWrote <- write(ctx, s.Fences, term)
			}
			<-leading.Done()
			return nil
		}
		go func() { done <- campaign(ctx, leader.New(host.Locker, "leader/indexer", name), work) }()
	}
	if err := errors.Join(<-done, <-done, <-done); err != nil {
		return err
	}
	if late := context.Cause(ctx); !errors.Is(late, fence.ErrStale) {
		return fmt.Errorf("the suspended leader's write was not rejected: %w", late)
	}
	fmt.Println("=> the suspended leader resumes, and its write is rejected:", fence.ErrStale)
	return nil
}
