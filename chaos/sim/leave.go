package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Lock implements workload.Locker.
func (p *process) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	k, err := p.Redlock.Lock(ctx, name, how)
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if how.Way == workload.Moved { // another process has it now, if any
		p.strays = true
		if err == nil && p.dead { // killed meanwhile, so Kill has not seen it
			go func() { _ = k.Unlock(context.Background()) }()
		} else if err == nil {
			p.abroad = append(p.abroad, k)
		}
	}
	return k, err
}

// Close closes the Locker. Who leaves in order leaves nothing: not on a node that has
// answered it all the time, at least, and for longer than a release is under way (C3).
func (p *process) Close() error {
	time.Sleep(2 * slots) // not at the moment at which a node has given up on something
	err := p.Locker.Close()
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if !p.closed && !p.dead && !p.strays && p.w.log != nil && p.id != "" {
		p.links[0].at(p.w.now()+int64(2*p.w.timeout), 0, p.left)
	}
	p.closed = true
	return err
}

// left records what a process that is gone has left.
func (p *process) left() {
	now := p.w.now()
	for _, l := range p.links {
		if l.ill || l.boot != l.m.boot || l.m.downs > 0 || l.m.stopped || l.cut(l.m, now, true) || l.cut(l.m, now, false) {
			continue
		}
		for _, what := range l.m.server.Held(p.id) {
			p.w.log.Add(history.Record{Kind: history.Leftover, Client: p.number, Nodes: []int{l.m.number}, Call: p.w.log.Now(),
				Name: fmt.Sprintf("%s on node %d", what, l.m.number), Text: "when its client had left"})
		}
	}
}
