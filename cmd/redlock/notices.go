package main

import (
	"fmt"
	"io"
)

// maxNotices is how many lines may wait for a standard error that blocks.
const maxNotices = 64

// noticePrinter writes lines for the user in the background. A standard error that blocks, such
// as a full pipe or a terminal after Ctrl-S, must hold up neither a job nor the release of a lock.
type noticePrinter struct {
	// lines takes the notices. Use offer, which drops a notice if too many wait.
	lines   chan string
	printed chan struct{}
}

func newNoticePrinter(stderr io.Writer) *noticePrinter {
	p := &noticePrinter{lines: make(chan string, maxNotices), printed: make(chan struct{})}
	go func() {
		defer close(p.printed)
		for line := range p.lines {
			fmt.Fprintln(stderr, "redlock: "+printable(line))
		}
	}()
	return p
}

// finish waits until all notices are written. Nobody may offer one after that.
func (p *noticePrinter) finish() {
	close(p.lines)
	<-p.printed
}

// offer sends a value, unless the channel is full or nil.
func offer[T any](to chan<- T, value T) {
	select {
	case to <- value:
	default:
	}
}
