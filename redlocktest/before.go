package redlocktest

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Before puts a proxy before each of the masters at these URLs, which are not
// ours and stay as they are: a fleet whose network can be broken. Clients that
// use its URLs pass through the proxies.
//
// Kill shuts a node's proxy, so that it looks like a server that is down, and
// Restart opens it again, with all data. Pause holds up what passes it.
// RestartEmpty is an error. Node.URL carries user and password of the URL it
// was made of, so it is not for logs.
//
// URLs are redis://user:password@host:6379/0. TLS is not proxied, since the
// certificate is for another host.
func Before(urls []string) (*Fleet, error) {
	f := &Fleet{able: Abilities{Network: true, Tap: true}}
	var faults []error
	for i, raw := range urls {
		n, err := startNode(func(n *Node) error { return n.buildForeign(raw) })
		if err != nil {
			faults = append(faults, fmt.Errorf("redlocktest: node %d: %w", i+1, err))
			continue
		}
		f.nodes = append(f.nodes, n)
	}
	if len(urls) == 0 {
		faults = append(faults, errors.New("redlocktest: no nodes: give at least one URL"))
	}
	if err := errors.Join(faults...); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (n *Node) buildForeign(raw string) error {
	opts, err := redis.ParseURL(raw)
	if err != nil || opts.Network != "tcp" || opts.TLSConfig != nil {
		// Not the URL itself, nor what url.Parse says of it: a password may be in it.
		return errors.New("not a URL that can be proxied: write redis://user:password@host:6379/0, with the password percent-encoded, without TLS")
	}
	if n.addr, err = n.reservePort(); err != nil {
		return err
	}
	n.wire = n.newWire(true)
	n.server = &foreign{addr: opts.Addr, wire: n.wire}
	opts.ContextTimeoutEnabled = true
	n.admin = redis.NewClient(opts)
	u, _ := url.Parse(raw) // ParseURL could
	u.Host = n.addr
	n.url = u.String()
	return nil
}

// foreign is a server that is not ours: all that can be done to it is not to
// let anybody through.
type foreign struct {
	addr string
	wire *wire
	up   atomic.Bool
}

func (s *foreign) start(empty bool) error {
	if empty {
		return errors.New("redlocktest: a node that is not ours cannot be emptied")
	}
	s.up.Store(true)
	return nil
}

func (s *foreign) kill() {
	s.up.Store(false)
	s.wire.resume()
}

func (s *foreign) alive() bool             { return s.up.Load() }
func (s *foreign) dial() (net.Conn, error) { return net.DialTimeout("tcp", s.addr, 5*time.Second) }
func (s *foreign) pause()                  { s.wire.pause() }
func (s *foreign) resume()                 { s.wire.resume() }
