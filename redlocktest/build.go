package redlocktest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// startNode starts the node that build makes, with other ports if somebody was faster.
func startNode(build func(*Node) error) (*Node, error) {
	for attempt := 1; ; attempt++ {
		n := &Node{owned: &owned{}, life: make(chan struct{}, 1)}
		err := build(n)
		if err == nil {
			if err = n.start(false); err == nil {
				return n, nil
			}
		}
		n.close()
		clash := errors.Is(err, errPortTaken) || errors.Is(err, syscall.EADDRINUSE)
		if !clash || attempt == 5 {
			return nil, err
		}
	}
}

// buildEmbedded gives node i its server and both its wires.
func (n *Node) buildEmbedded(cfg *config, i int) (err error) {
	n.piped = cfg.piped
	if n.piped {
		n.addr = loopback(i + 1)
	} else if n.addr, err = n.reservePort(); err != nil {
		return err
	}
	n.wire = n.newWire(cfg.tapped)
	n.server = &embedded{addr: n.addr, persist: cfg.persist, wire: n.wire}
	n.admin = redis.NewClient(&redis.Options{Addr: n.addr, Dialer: n.dialer(n.newWire(false)), ContextTimeoutEnabled: true})
	return nil
}

// buildProcess gives node i its server, and a wire before it if one is asked for.
func (n *Node) buildProcess(cfg *config, i int) (err error) {
	p := &process{persist: cfg.persist, args: cfg.args, password: cfg.password()}
	if p.addr, err = n.reservePort(); err != nil {
		return err
	}
	n.addr = p.addr
	if cfg.abilities().Network {
		n.wire = n.newWire(cfg.tapped)
		if n.addr, err = n.reservePort(); err != nil {
			return err
		}
	}
	if p.dir, err = os.MkdirTemp("", "redlocktest-"); err != nil {
		return fmt.Errorf("redlocktest: %w", err)
	}
	n.release = append(n.release, func() error { return os.RemoveAll(p.dir) })
	if cfg.faketime {
		if p.clock, err = newClock(p.dir, cfg.rates[i]); err != nil {
			return err
		}
	}
	n.server = p
	n.admin = redis.NewClient(&redis.Options{Addr: p.addr, Password: p.password, ContextTimeoutEnabled: true})
	return nil
}

// Ports come from below the range that systems hand out to outgoing
// connections: such a connection could otherwise sit on the port of a killed
// node when it restarts.
const (
	minPort  = 20000
	maxPort  = 32000
	maxNodes = 1000
)

// reservePort finds an address that nobody listens on, and keeps it until the node is closed.
func (n *Node) reservePort() (addr string, err error) {
	for range 200 {
		addr = loopback(minPort + rand.IntN(maxPort-minPort))
		if err = n.claim(addr); err == nil {
			return addr, nil
		}
	}
	return "", fmt.Errorf("redlocktest: no free port between %d and %d: %w", minPort, maxPort, err)
}

// claim marks a TCP port as ours by a UDP socket with the same number. That keeps fleets
// apart, also those of different programs, while a node is down and its port looks free.
func (n *Node) claim(addr string) error {
	mark, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		_ = mark.Close()
		return err
	}
	n.release = append(n.release, mark.Close)
	stopListening(l)
	return nil
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
