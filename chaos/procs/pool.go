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
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// pool runs the client processes of a plan, and copies their records into one log. It is the plan's nemesis.Victim: it
// injects client faults with signals, and passes all other faults to Nodes.
type pool struct {
	Nodes
	// job is the template for all clients. assignJob fills in Number and Start.
	job job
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
	// outputRead is closed when all messages of the client have been read.
	outputRead chan struct{}
	// killed is true if the pool has killed the client, in which case its exit is not an error.
	killed bool
	// holding maps each name that the client has reported as held to the provisional record of that hold.
	holding map[string]history.Record
}

// spawn starts a client process, which then waits for its job. Starting can take long on a busy machine.
func spawn() (*process, error) {
	c, err := child.Start("client")
	return &process{Process: c, outputRead: make(chan struct{}), holding: make(map[string]history.Record)}, err
}

// runClients sends each client its job, and returns once ctx is cancelled and all clients have exited.
func (p *pool) runClients(ctx context.Context) {
	p.mu.Lock()
	for i, c := range p.clients {
		p.assignJob(c, i+1)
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

// assignJob sends a client its job, and starts a goroutine that collects the client's records and exit status. The
// caller must hold p.mu.
func (p *pool) assignJob(c *process, number int) {
	j := p.job
	j.Number = number
	j.Start = p.log.Start().Sub(monotonicOrigin())
	p.clients[number-1] = c
	sendErr := c.Encode(j)
	p.wg.Go(func() {
		// If the client is killed in the middle of a message, that message is lost.
		for message := new(clientMessage); c.Decode(message) == nil; message = new(clientMessage) {
			if message.Holds {
				c.holding[message.Name] = message.Record
				continue
			}
			p.log.Add(message.Record)
			if message.Kind == history.Hold {
				delete(c.holding, message.Name)
			}
		}
		close(c.outputRead)
		err := errors.Join(sendErr, c.Wait())
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil && !c.killed {
			p.errs = append(p.errs, fmt.Errorf("client %d exited unexpectedly: %w %s", number, err, &c.StderrOutput))
		}
	})
}

func (p *pool) Can(kind fault.Kind, atPoint bool) bool {
	return p.injectors(p.Fleet.Abilities()).Can(kind, atPoint)
}

func (p *pool) Begin(ctx context.Context, f fault.Fault, node int) error {
	return p.injectors(p.Fleet.Abilities()).Begin(ctx, f, node)
}

func (p *pool) End(ctx context.Context, f fault.Fault, node int) error {
	return p.injectors(p.Fleet.Abilities()).End(ctx, f, node)
}

// signalAction returns an action that sends a signal to the client of a fault.
func (p *pool) signalAction(s os.Signal) nemesis.Action {
	return func(_ context.Context, f fault.Fault, _ int) error {
		_, err := p.signal(f.Client, s)
		return err
	}
}

// signal sends a signal to a client, and returns that client. It returns nil without sending if the plan is over, or if
// the client was killed and its replacement is still starting.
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

// kill kills a client and starts a replacement. The client's open holds are recorded as crashed. Clients do not report
// renewals, so a record has only the last reported Until, although the client may have relied on the lock for longer.
func (p *pool) kill(_ context.Context, f fault.Fault, _ int) error {
	number := f.Client
	c, err := p.signal(number, os.Kill)
	if c == nil || err != nil {
		return err
	}
	at := p.log.Now()
	<-c.outputRead
	for _, h := range c.holding {
		h.How = history.Crashed
		h.End = cmp.Or(h.End, at)
		h.Freed = at
		p.log.Add(h)
	}
	if c, err = spawn(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		_ = c.Stop() // The replacement has no job, so its exit status does not matter.
	} else {
		p.assignJob(c, number)
	}
	return nil
}
