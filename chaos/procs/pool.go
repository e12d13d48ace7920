package procs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/child"
)

// pool is the client processes of a run, and with its nodes the nemesis.Victim.
type pool struct {
	Nodes
	job job // of all; Number and Start are each one's
	log *history.Log

	mu      sync.Mutex
	clients []*process
	ended   bool
	errs    []error
	wg      sync.WaitGroup
}

// process is one client.
type process struct {
	*child.Process
	read    chan struct{}             // closed when all that it told has been read
	killed  bool                      // by us
	holding map[string]history.Record // by name, as far as it told
}

// spawn starts a client, which waits for its job. A busy machine takes its time for that.
func spawn() (*process, error) {
	c, err := child.Start("client")
	return &process{Process: c, read: make(chan struct{}), holding: make(map[string]history.Record)}, err
}

// work has the clients work, and returns when ctx has ended and they are done.
func (p *pool) work(ctx context.Context) {
	p.mu.Lock()
	for i, c := range p.clients {
		p.employ(c, i+1)
	}
	p.mu.Unlock()
	<-ctx.Done()
	p.mu.Lock()
	p.ended = true
	for _, c := range p.clients {
		_ = c.Input.Close()
		_ = c.Cmd.Process.Signal(sigCont)
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// employ gives a client its job, and takes what it tells, and its end. (With p.mu held.)
func (p *pool) employ(c *process, number int) {
	j := p.job
	j.Number, j.Start, p.clients[number-1] = number, p.log.Start().Sub(epoch()), c
	told := c.Encode(j)
	p.wg.Go(func() {
		for s := new(said); c.Decode(s) == nil; s = new(said) { // what it did not finish to tell is lost with it
			if s.Holds {
				c.holding[s.Name] = s.Record
				continue
			}
			if p.log.Add(s.Record); s.Kind == history.Hold {
				delete(c.holding, s.Name)
			}
		}
		close(c.read)
		err := errors.Join(told, c.Wait())
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil && !c.killed {
			p.errs = append(p.errs, fmt.Errorf("client %d ended: %w %s", number, err, &c.Said))
		}
	})
}

func (p *pool) Begin(ctx context.Context, f fault.Fault, node int) error {
	switch f.Kind {
	case fault.StopClient:
		_, err := p.signal(f.Client, sigStop)
		return err
	case fault.KillClient:
		return p.kill(f.Client)
	}
	return p.Nodes.Begin(ctx, f, node)
}

func (p *pool) End(ctx context.Context, f fault.Fault, node int) error {
	if f.Kind.OfClient() {
		_, err := p.signal(f.Client, sigCont)
		return err
	}
	return p.Nodes.End(ctx, f, node)
}

// signal returns the client that it has sent one to: none when the run is over, or the next is still starting.
func (p *pool) signal(number int, s os.Signal) (*process, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[number-1]
	if p.ended || c.killed {
		return nil, nil
	}
	c.killed = s == os.Kill
	return c, c.Cmd.Process.Signal(s)
}

// kill ends a client at once and puts another in its place. What it held is
// recorded as crashed: it was believed until then, at least as long as its
// first Until said; renewals are not known here, so that it may have been
// believed for longer.
func (p *pool) kill(number int) error {
	c, err := p.signal(number, os.Kill)
	if c == nil || err != nil {
		return err
	}
	at := p.log.Now()
	<-c.read
	for _, h := range c.holding {
		h.How, h.End, h.Freed = history.Crashed, cmp.Or(h.End, at), at
		p.log.Add(h)
	}
	if c, err = spawn(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		_ = c.End() // it has got no job
	} else {
		p.employ(c, number)
	}
	return nil
}
