package probe

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// The schedules about how a quarantine ends where not all others can help (R10).

// lowFloor: the clock of 1 is ahead, and it locks on nodes 1 to 3. Node 3 forgets.
// 2, who cannot reach nodes 1 and 2, has it settled and locks.
func lowFloor(w *world, _ bool) error {
	c, err := w.clients(2, rules{})
	if err != nil {
		return err
	}
	c[0].to(func(l *link) { l.ahead = 50 * time.Second }, 1, 2, 3, 4, 5)
	first, err := onThree(w, c[0], workload.How{})
	first.unlock()
	if err != nil {
		return err
	}
	if err := w.flush(3); err != nil {
		return err
	}
	c[1].to(cut, 1, 2)
	c[1].Patience = 3 * ttl
	second, err := c[1].must(w, workload.How{})
	second.unlock()
	return err
}

// oneTry: all nodes forget, and only clients come that make one try, as from cron.
func oneTry(w *world, _ bool) error {
	for n := range nodes {
		if err := w.flush(n + 1); err != nil {
			return err
		}
	}
	if _, err := (cron{w}).once(name); err == nil {
		return fmt.Errorf("%w: a node that forgot votes", errPremise)
	}
	time.Sleep(ttl)
	stage.Recover(w.ctx, cron{w}, name, workload.How{}, bound, w.log)
	return nil
}

// cron is a workload.Locker that starts a client ten times in a TTL, until one gets
// the lock.
type cron struct{ *world }

func (w cron) Lock(ctx context.Context, name string, _ workload.How) (workload.Held, error) {
	for {
		k, err := w.once(name)
		if err == nil {
			return k, nil
		}
		time.Sleep(ttl / 10)
		if ctx.Err() != nil {
			return nil, err
		}
	}
}

func (cron) Refused(error) bool { return false }

func (w cron) once(name string) (*redlock.Lock, error) {
	l, err := redlock.New(w.fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(timeout))
	if err != nil {
		return nil, err
	}
	k, err := l.TryLock(w.ctx, name)
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	w.ends = append(w.ends, func() { _ = l.Close() })
	return k, nil
}
