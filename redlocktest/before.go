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

// Before returns a fleet of existing masters whose network can be broken. It puts a proxy in front of the
// master at each URL, and leaves the masters themselves untouched. Clients that use the URLs of the fleet
// connect through the proxies.
//
// Kill closes the proxy of a node, so that the node looks like a server that is down. Restart opens the proxy
// again, and all data are still there. Pause holds up the data that pass through the proxy. RestartEmpty
// returns an error. [Node.URL] contains the user and password of the original URL, so do not log it.
//
// URLs have the form redis://user:password@host:6379/0. TLS cannot be proxied, because the certificate names
// another host.
func Before(urls []string) (*Fleet, error) {
	f := &Fleet{abilities: Abilities{Network: true, Tap: true}}
	var errs []error
	for i, rawURL := range urls {
		n, err := startNode(func(n *Node) error { return n.configureExternal(rawURL) })
		if err != nil {
			errs = append(errs, fmt.Errorf("redlocktest: node %d: %w", i+1, err))
			continue
		}
		f.nodes = append(f.nodes, n)
	}
	if len(urls) == 0 {
		errs = append(errs, errors.New("redlocktest: no nodes: give at least one URL"))
	}
	if err := errors.Join(errs...); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// configureExternal makes the node a proxy for the existing server at rawURL.
func (n *Node) configureExternal(rawURL string) error {
	opts, err := redis.ParseURL(rawURL)
	if err != nil || opts.Network != "tcp" || opts.TLSConfig != nil {
		// The error quotes neither the URL nor the parser's error, because both may contain a password.
		return errors.New("not a URL that can be proxied: write redis://user:password@host:6379/0," +
			" with the password percent-encoded, without TLS")
	}
	n.addr, err = n.reserveFreePort()
	if err != nil {
		return err
	}
	n.clientProxy = n.addProxy(true)
	n.server = &externalServer{addr: opts.Addr, clientProxy: n.clientProxy}
	opts.ContextTimeoutEnabled = true
	n.adminClient = redis.NewClient(opts)
	proxyURL, _ := url.Parse(rawURL) // The URL is valid, since ParseURL has accepted it.
	proxyURL.Host = n.addr
	n.externalURL = proxyURL.String()
	return nil
}

// externalServer is a server that this package did not start and must not stop. Kill and Pause are imitated by
// the proxy in front of the server.
type externalServer struct {
	addr        string
	clientProxy *proxy
	// running is false while the server is made to look killed.
	running atomic.Bool
}

func (s *externalServer) Start(discardData bool) error {
	if discardData {
		return errors.New("redlocktest: a node that is not ours cannot be emptied")
	}
	s.running.Store(true)
	return nil
}

func (s *externalServer) Kill() {
	s.running.Store(false)
	s.clientProxy.resume()
}

func (s *externalServer) Running() bool { return s.running.Load() }
func (s *externalServer) Dial() (net.Conn, error) {
	return net.DialTimeout("tcp", s.addr, 5*time.Second)
}
func (s *externalServer) Pause()  { s.clientProxy.pause() }
func (s *externalServer) Resume() { s.clientProxy.resume() }
