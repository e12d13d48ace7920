package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
)

type doctorCmd struct {
	fleetFlags
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" help:"Also check that the nodes are used with this MaxTTL."`
	outFlags
}

// Help is shown below the flags' summary.
func (doctorCmd) Help() string {
	return `
Reads, and changes nothing: no lock, no quarantine begins, no setting. What the
user may do is found out with commands on keys that do not exist.

A node votes if it is a master, listed once, safe from eviction, used with the
same nodes by all clients, and out of quarantine: one that restarted
or lost its data may have forgotten locks, and does not vote until they must have
expired. Clocks are compared with this machine's; if all nodes differ from it in
the same way, it is this machine that is wrong.

It also says how long a restart would last now, and whether the next node may be
restarted or replaced (next_may_go with --json).

A user with the least rights may lock some names only: give what they begin with
as --prefix, or doctor is refused keys that nobody uses.

Examples:

    redlock doctor --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock doctor --prefix lock: --json | jq .verdict

Exit status:

    0  a majority can vote and no node has a problem; or the fleet is new
    1  a node has a problem, or no majority can vote
    2  bad usage
`
}

// doctor looks at all nodes at once.
func (a app) doctor(c doctorCmd) int {
	v, err := c.examine()
	if err != nil {
		fmt.Fprintln(a.stderr, printable(err.Error()))
		return exitUsage
	}
	if p := a.page(c.outFlags); p != nil {
		v.print(p)
	} else {
		a.printJSON(v)
	}
	if v.Verdict.healthy() {
		return exitOK
	}
	return exitBroken
}

const (
	patient = time.Second            // how long a node has to answer, if not given: longer than for a lock
	brisk   = 250 * time.Millisecond // the longest that it has by default when locks are taken
)

// examine returns an error if the command line cannot be used.
func (c *doctorCmd) examine() (*examination, error) {
	l, err := c.look() // it knows how to read URLs, and to tell nothing of their passwords
	if l != nil {
		_ = l.Close()
	}
	if err := unreadable(err); err != nil {
		return nil, err
	}
	sights := make([]*sight, len(c.Nodes))
	var wg sync.WaitGroup
	for i, url := range c.Nodes {
		opts, err := node.ParseURL(url)
		if err != nil {
			return nil, fmt.Errorf("redlock: node %d: not a URL", i+1) // look has accepted it
		}
		wg.Go(func() { sights[i] = lookAt(opts, c.Prefix, c.timeout(patient)) })
	}
	wg.Wait()
	e := &examination{Nodes: sights, maxTTL: c.MaxTTL, timeout: c.timeout(brisk)}
	e.judge()
	return e, nil
}

// lookAt reads all that can be read of one node.
func lookAt(opts *redis.Options, prefix string, timeout time.Duration) *sight {
	client := plainClient(opts, timeout)
	defer client.Close()
	// Without the guard: admitting a node would begin its quarantine.
	n := node.New(client, node.Options{Timeout: timeout})
	defer n.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*timeout)
	defer cancel()

	s := &sight{Node: n.Addr(), TLS: opts.TLSConfig != nil, network: opts.Network, password: opts.Password != ""}
	if s.User = opts.Username; s.User == "" {
		s.User = "default"
	}
	s.meet(ctx, n)
	for range 2 { // a load balancer may have led all connections of n to one master
		if s.Reachable {
			again := node.New(client, node.Options{Timeout: timeout})
			s.meet(ctx, again)
			again.Close()
		}
	}
	if s.Reachable {
		s.read(ctx, client)
		s.clock(ctx, client)
		s.try(ctx, client, n, prefix)
	}
	return s
}
