package redlocktest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports come from below the range that systems hand out to outgoing
// connections: such a connection could otherwise sit on the port of a killed
// node when it restarts.
const (
	minPort  = 20000
	maxPort  = 32000
	maxNodes = 1000
)

// taken has a UDP socket for each of our TCP ports, with the same number. That keeps
// fleets apart, also those of different programs, while a node is down and its port
// looks free.
var taken sync.Map

// reservePort finds a port that nobody listens on and marks it as ours.
func reservePort() (int, error) {
	var last error
	for range 200 {
		port := minPort + rand.IntN(maxPort-minPort)
		if last = claim(port); last != nil {
			continue
		}
		l, err := net.Listen("tcp", loopback(port))
		if err != nil {
			last = err
			releasePort(port)
			continue
		}
		_ = l.Close()
		return port, nil
	}
	return 0, fmt.Errorf("redlocktest: no free port between %d and %d: %w", minPort, maxPort, last)
}

func claim(port int) error {
	c, err := net.ListenPacket("udp", loopback(port))
	if err == nil {
		taken.Store(port, c)
	}
	return err
}

func releasePort(port int) {
	if c, ok := taken.LoadAndDelete(port); ok {
		_ = c.(net.PacketConn).Close()
	}
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
