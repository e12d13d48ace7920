// Leader elects one of three hosts: see candidate.go. One leader dies, one resigns, and
// one is suspended and goes on to write when another has taken its place: the journal
// refuses that by its term.
package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quorumlock/redlock/examples/internal/stage"
	"github.com/quorumlock/redlock/leader"
)

func main() { stage.Main(schema, play) }

func play(ctx context.Context, s *stage.Stage) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var terms atomic.Int64
	overtaken, ended := make(chan error), make(chan error)
	for _, name := range []string{"a", "b", "c"} {
		host := s.Host()
		work := func(leading context.Context, term uint64) error {
			fmt.Println(name, "leads in term", term)
			switch terms.Add(1) {
			case 1:
				fmt.Println(name, "dies")
				host.CutOff()
			case 2:
				return errors.New("the disk of " + name + " is full")
			case 3:
				fmt.Println(name, "is about to write, and is suspended")
				host.CutOff()
				end(errors.Join(<-overtaken, write(ctx, s.DB, term)))
			case 4:
				fmt.Println(name, "writes")
				overtaken <- write(ctx, s.DB, term)
			}
			<-leading.Done()
			return nil
		}
		go func() { ended <- stand(ctx, leader.New(host.Locker, "leader/indexer", name), work) }()
	}
	if err := errors.Join(<-ended, <-ended, <-ended); err != nil {
		return err
	}
	if late := context.Cause(ctx); !errors.Is(late, leader.ErrDeposed) {
		return fmt.Errorf("the suspended leader was not refused: %w", late)
	}
	fmt.Println("=> the suspended leader goes on, and its write is refused:", leader.ErrDeposed)
	return nil
}
