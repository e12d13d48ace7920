package probe

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// The schedules about what a node keeps of itself: its settings, the start of its
// quarantine, how high tokens may be, and its replicas.

// The fields of an epoch.
const (
	identity = 0
	admitted = 3
	floor    = 5
)

// epoch changes a field of the epoch of node n (from 1).
func (w *world) epoch(n, field int, change func(old string) string) error {
	c := w.fleet.Node(n - 1).Client()
	text, err := c.Get(w.ctx, node.EpochKey).Result()
	if err != nil {
		return err
	}
	fields := strings.Split(text, "|")
	fields[field] = change(fields[field])
	return c.Set(w.ctx, node.EpochKey, strings.Join(fields, "|"), 0).Err()
}

// later adds a time to a number of an epoch, which is in units of this length.
func later(d, unit time.Duration) func(string) string {
	return func(old string) string {
		n, _ := strconv.ParseInt(old, 10, 64)
		return strconv.FormatInt(n+int64(d/unit), 10)
	}
}

// clockForward: 1 holds on nodes 1 to 3. Node 3 forgets, 2 sees it, and then the clock of
// that node is set forward by an hour.
func clockForward(w *world, _ bool) error {
	c, first, err := holderOnThree(w, 2, rules{}, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if err := w.flush(3); err != nil {
		return err
	}
	if c[1].try(w, workload.How{}) != nil {
		return fmt.Errorf("%w: client 2 got the lock", errPremise)
	}
	if err := w.epoch(3, admitted, later(-time.Hour, time.Millisecond)); err != nil {
		return err
	}
	c[1].Patience = ttl / 2
	second := c[1].try(w, workload.How{})
	second.unlock()
	first.unlock()
	return nil
}

// clockBack: all nodes forget, their quarantines begin, and then their clocks are set back by
// a minute.
func clockBack(w *world, _ bool) error {
	c, err := w.client(1, rules{})
	if err != nil {
		return err
	}
	for n := range nodes {
		if err := w.flush(n + 1); err != nil {
			return err
		}
	}
	if c.try(w, workload.How{}) != nil {
		return fmt.Errorf("%w: a node that forgot votes", errPremise)
	}
	for n := range nodes {
		// Three answers decide a round: the other nodes may not have been asked yet.
		if err := w.epoch(n+1, admitted, later(time.Minute, time.Millisecond)); err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
	}
	stage.Recover(w.ctx, c.Locker, name, workload.How{}, 2*bound, w.log)
	return nil
}

// settledAlone: a clock was ten minutes ahead when the fleet began, so all tokens are. 1
// locks on nodes 1 to 3. Node 3 forgets, and 2 reaches no other node. 3 locks on nodes 3 to 5.
func settledAlone(w *world, _ bool) error {
	c, err := w.clients(3, rules{})
	if err != nil {
		return err
	}
	for n := range nodes {
		if err := w.epoch(n+1, floor, later(10*time.Minute, time.Microsecond)); err != nil {
			return err
		}
	}
	for range 3 {
		first, err := onThree(w, c[0], workload.How{})
		if err != nil {
			return err
		}
		first.unlock()
	}
	if err := w.flush(3); err != nil {
		return err
	}
	c[1].to(cut, 1, 2, 4, 5)
	c[1].Patience = 2 * ttl
	if c[1].try(w, workload.How{}) != nil {
		return fmt.Errorf("%w: client 2 got the lock", errPremise)
	}
	c[2].to(cut, 1, 2)
	c[2].Patience = 3 * ttl
	third, err := c[2].must(w, workload.How{})
	third.unlock()
	return err
}

// twoMasters: node 3 is behind Sentinel and has two replicas, one of which is promoted. The
// other keeps the old master taking writes. When all quarantines are over, 2 locks on the new
// master and nodes 4 and 5, and 1, who has not heard of it, tries nodes 1 to 3.
func twoMasters(w *world, _ bool) error {
	group, err := redlocktest.Start(2, redlocktest.Processes(), redlocktest.Args("--repl-diskless-sync-delay", "0"))
	if err != nil {
		return err
	}
	w.ends = append(w.ends, group.Close)
	old, heir := w.fleet.Node(2).Client(), group.Node(0).Client()
	host, port, _ := strings.Cut(w.fleet.Node(2).Addr(), ":")
	if err := old.ConfigSet(w.ctx, "min-replicas-to-write", "1").Err(); err != nil {
		return err
	}
	for _, replica := range group.Nodes() {
		if err := replica.Client().Do(w.ctx, "REPLICAOF", host, port).Err(); err != nil {
			return err
		}
	}
	for !strings.Contains(old.Info(w.ctx, "replication").Val(), "min_slaves_good_slaves:2") {
		time.Sleep(5 * time.Millisecond)
	}
	sentinel := rules{lag: 12 * time.Second}
	c, err := w.clients(2, sentinel)
	if err != nil {
		return err
	}
	for _, one := range c { // a busy machine may keep real nodes from answering
		one.Patience = w.ttl() / 4
	}
	first, err := onThree(w, c[0], workload.How{})
	first.unlock()
	if err != nil {
		return err
	}
	for heir.Exists(w.ctx, name).Val() > 0 { // it has yet to hear of the release
		time.Sleep(5 * time.Millisecond)
	}
	if err := heir.Do(w.ctx, "REPLICAOF", "NO", "ONE").Err(); err != nil {
		return err
	}
	_, id, _ := strings.Cut(heir.Info(w.ctx, "replication").Val(), "master_replid:")
	epoch := fmt.Sprintf("%s|%d|%d|0|0|%d", id[:40], w.ttl().Milliseconds(), nodes, time.Now().UnixMicro())
	if err := heir.Set(w.ctx, node.EpochKey, epoch, 0).Err(); err != nil {
		return err
	}
	sentinel.ttl = w.ttl()
	to := w.node(group.Clients()[0], sentinel)
	c[1].to(func(l *link) { l.set(func(l *link) { l.Node = to }) }, 3)
	c[1].to(cut, 1, 2)
	second, err := c[1].must(w, workload.How{})
	if err != nil {
		return err
	}
	third, _ := onThree(w, c[0], workload.How{})
	third.unlock()
	second.unlock()
	return nil
}
