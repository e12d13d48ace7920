package main

import (
	"net"
	"slices"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// delayed returns a proxy that adds a round trip to the way to a server, half of it in each
// direction. Closing it refuses new connections; the others end with their client or server.
//
// The proxy of redlocktest is not exact enough here: its timers make 6.5 to 9 ms of 6, and more
// for a busy library than for an idle one. It also has one delay for all clients of a node.
func delayed(addr string, roundTrip time.Duration) net.Listener {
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

// delayedAddrs returns the addresses of proxies that add a round trip to each node.
func delayedAddrs(fleet *redlocktest.Fleet, trip time.Duration) (addrs []string, closeProxies func()) {
	var proxies []net.Listener
	for _, n := range fleet.Nodes() {
		proxy := delayed(n.Addr(), trip)
		proxies = append(proxies, proxy)
		addrs = append(addrs, proxy.Addr().String())
	}
	return addrs, func() {
		for _, proxy := range proxies {
			_ = proxy.Close()
		}
	}
}

// parcel is what one Read returned, and when it is to be passed on.
type parcel struct {
	data []byte
	due  time.Time
}

// forward copies one direction of a connection. It reads on while earlier bytes are
// under way, so that their delays do not add up.
func forward(from, to net.Conn, delay time.Duration) {
	parcels := make(chan parcel, 1024)
	defer close(parcels)
	go func() {
		deliver(parcels, to)
		_ = to.Close()
		for range parcels { // After an error the reader must not block.
		}
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		due := time.Now().Add(delay)
		parcels <- parcel{slices.Clone(buf[:n]), due}
	}
}

// deliver writes each parcel when it is due, up to the first error.
func deliver(parcels <-chan parcel, to net.Conn) {
	timer, err := newAlarm()
	if err != nil {
		return
	}
	defer timer.close()
	for p := range parcels {
		if timer.sleep(time.Until(p.due)) != nil {
			return
		}
		if _, err := to.Write(p.data); err != nil {
			return
		}
	}
}
