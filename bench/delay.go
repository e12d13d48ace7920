package main

import (
	"net"
	"slices"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// startDelayProxy starts a proxy to addr that adds half of roundTrip in each direction. Closing the listener refuses
// new connections. Existing connections last until their client or server closes them.
//
// The redlocktest proxy is not precise enough here: its timers turn 6 ms into 6.5 to 9 ms, and add more for a busy
// library than for an idle one.
func startDelayProxy(addr string, roundTrip time.Duration) net.Listener {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", addr)
			if err != nil {
				_ = client.Close()
				continue
			}
			go forward(client, server, roundTrip/2)
			go forward(server, client, roundTrip/2)
		}
	}()
	return listener
}

// startDelayProxies starts a delay proxy for each node and returns the proxies' addresses.
func startDelayProxies(fleet *redlocktest.Fleet, trip time.Duration) (addrs []string, closeProxies func()) {
	var proxies []net.Listener
	for _, n := range fleet.Nodes() {
		proxy := startDelayProxy(n.Addr(), trip)
		proxies = append(proxies, proxy)
		addrs = append(addrs, proxy.Addr().String())
	}
	return addrs, func() {
		for _, proxy := range proxies {
			_ = proxy.Close()
		}
	}
}

// chunk is the data from one Read, and the time at which to forward it.
type chunk struct {
	data []byte
	due  time.Time
}

// forward copies one direction of a connection. It keeps reading while earlier chunks are delayed, so that the delays
// do not accumulate.
func forward(from, to net.Conn, delay time.Duration) {
	chunks := make(chan chunk, 1024)
	defer close(chunks)
	go func() {
		deliver(chunks, to)
		_ = to.Close()
		for range chunks { // After an error the reader must not block.
		}
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		due := time.Now().Add(delay)
		chunks <- chunk{slices.Clone(buf[:n]), due}
	}
}

// deliver writes each chunk when it is due. It stops at the first error.
func deliver(chunks <-chan chunk, to net.Conn) {
	timer, err := newAlarm()
	if err != nil {
		return
	}
	defer timer.close()
	for c := range chunks {
		if timer.sleep(time.Until(c.due)) != nil {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
}
