package node

import (
	"context"
	"fmt"
	"time"
)

// place is where the address of a node leads to. It may lead to several masters, as a load
// balancer does: then clients that list it have different masters, and all are granted the
// same lock. That shows in connections that are open at the same time, so a node that
// meets a server for the first time makes a second one.
type place struct {
	server   string // run_id; empty if it is not known
	outdated bool   // the address leads elsewhere now, but the connection does not
	doubts   int    // how often both connections have yet to lead to one server, since they did not
	// stay ends, by move, when the node meets another server.
	stay context.Context
	move context.CancelFunc
}

// manyAgree is how often in a row it takes: several masters may agree by chance.
const manyAgree = 20

var errSeveral = fmt.Errorf("%w: the address leads to several masters, as that of a load balancer does, so that one lock can have several holders: list each master by an address of its own (in Kubernetes with a Service for each)", ErrClientConfig)

// fresher is a Client whose Connect may return a connection that was kept.
type fresher interface{ fresh() Conn }

// lookAgain asks on a new connection who answers there, unless the node knows the server.
func (r *Redis) lookAgain(ctx context.Context, server string) <-chan string {
	r.mu.Lock()
	known := r.place.server
	r.mu.Unlock()
	switch {
	case server == known, server == "", r.target.Failover: // Sentinel may name another master at any time
		return nil
	case known != "" && r.target.Pooled: // the client may have connections to the one before
		return nil
	}
	return r.whoAnswers(ctx)
}

// whoAnswers asks that on a new connection.
func (r *Redis) whoAnswers(ctx context.Context) <-chan string {
	second := make(chan string, 1)
	go func() {
		connect := r.client.Connect
		if c, keeps := r.client.(fresher); keeps {
			connect = c.fresh
		}
		c := connect()
		defer c.Close(false)
		answers, _ := query(ctx, c, []any{"info", "server"})
		second <- infoField(fmt.Sprint(answers[0]), "run_id")
	}()
	return second
}

// contested looks where the address of the node leads to, since that of another node leads
// to its server. The connection may be from a time when a name was not up to date.
func (r *Redis) contested(server string) {
	ctx, cancel := r.connecting(r.ctx)
	defer cancel()
	if now := <-r.whoAnswers(ctx); now != "" && now != server {
		r.mu.Lock()
		r.place.outdated = true
		r.mu.Unlock()
	}
}

// settleAt notes the server of a connection as that of the node. It returns an error if
// the second connection leads to another one.
func (r *Redis) settleAt(ctx context.Context, c *link, second <-chan string) error {
	other := ""
	if second != nil {
		late := time.NewTimer(r.timeout)
		defer late.Stop()
		select {
		case other = <-second:
		case <-late.C:
		}
	}
	several := other != "" && other != c.server
	if several {
		if _, err := query(ctx, c, []any{"info", "server"}); err != nil {
			return err // it has restarted in between
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &r.place
	switch {
	case several:
		p.server, p.doubts = "", manyAgree
	case p.doubts > 0 && other != "":
		p.doubts--
	}
	if p.doubts > 0 {
		return errSeveral
	}
	if p.server != "" && p.server != c.server {
		p.move()
		p.stay, p.move = context.WithCancel(r.ctx)
	}
	p.server = c.server
	return nil
}
