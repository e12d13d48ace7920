package execcmd

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/supervisor"
)

// noticePrinter writes lines for the user in the background. A standard error that blocks, such as a
// full pipe or a terminal after Ctrl-S, must delay neither the job nor the release of a lock.
type noticePrinter struct {
	// lines is the queue of messages to print. Senders use chans.TrySend, which drops a message if the queue
	// is full.
	lines chan string
	// done is closed when lines is closed and all notices are written.
	done chan struct{}
}

func newNoticePrinter(stderr io.Writer) *noticePrinter {
	p := &noticePrinter{lines: make(chan string, supervisor.MaxPendingNotices), done: make(chan struct{})}
	giveAdvice := sync.OnceFunc(func() { fmt.Fprintln(stderr, "redlock: "+cli.BestEffortAdvice) })
	go func() {
		defer close(p.done)
		for line := range p.lines {
			line, hadAdvice := cli.CutBestEffortAdvice(line)
			fmt.Fprintln(stderr, "redlock: "+display.Printable(line))
			if hadAdvice {
				giveAdvice()
			}
		}
	}()
	return p
}

// flushAndClose waits until all notices are written. No notice may be sent afterwards.
func (p *noticePrinter) flushAndClose() {
	close(p.lines)
	<-p.done
}

// closeWithoutBlocking is like flushAndClose, but gives up on a standard error that blocks.
func (p *noticePrinter) closeWithoutBlocking() {
	const limit = 100 * time.Millisecond
	close(p.lines)
	select {
	case <-p.done:
	case <-time.After(limit):
	}
}
