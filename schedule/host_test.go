package schedule_test

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// host is a simulated machine with its own clock, network connections and Locker.
//
// The timers of a suspended host keep running, but it blocks whenever it reads the clock or uses the network.
type host struct {
	number int
	locker *redlock.Locker
	// stop cancels serving to shut the host down, and done is closed when that has finished.
	serving context.Context
	stop    context.CancelFunc
	done    chan struct{}

	mu          sync.Mutex
	clockOffset time.Duration
	// resumed is nil unless the host is suspended.
	resumed          chan struct{}
	isCut, isCrashed bool
	connections      []net.Conn
}

// reconnectTime is how long the clock stays blocked after a suspension. The Locker has kept running, and so has marked
// its nodes as down, which it does not do in a real suspension.
const reconnectTime = 2 * time.Second

func (h *host) now() time.Time {
	if h.awaitResume() {
		time.Sleep(reconnectTime)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Add(h.clockOffset).Round(0)
}

func (h *host) stepClock(by time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clockOffset += by
}

func (h *host) awaitResume() (wasSuspended bool) {
	h.mu.Lock()
	resumed := h.resumed
	h.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	return resumed != nil
}

func (h *host) suspend() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.resumed == nil {
		h.resumed = make(chan struct{})
	}
}

// cut drops the host's traffic in both directions.
func (h *host) cut() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isCut = true
}

// crash leaves the host's goroutines to finish, but neither the nodes nor the test see what they do.
func (h *host) crash() {
	h.mu.Lock()
	h.isCrashed = true
	h.mu.Unlock()
	h.stop()
}

// recover ends a suspension and a partition. It closes connections that may have lost data.
func (h *host) recover() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.resumed != nil {
		close(h.resumed)
		h.resumed = nil
	}
	if h.isCut {
		for _, connection := range h.connections {
			connection.Close()
		}
		h.connections = nil
		h.isCut = false
	}
}

func (h *host) hasCrashed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isCrashed
}

func (h *host) dropsTraffic() bool {
	h.awaitResume()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isCut || h.isCrashed
}

// connect returns a client whose connections suffer the faults of the host.
func (h *host) connect(options *redis.Options) *redis.Client {
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		connection, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.connections = append(h.connections, connection)
		return hostConnection{connection, h}, nil
	}
	return redis.NewClient(options)
}

type hostConnection struct {
	net.Conn
	host *host
}

func (c hostConnection) Write(data []byte) (int, error) {
	if c.host.dropsTraffic() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (c hostConnection) Read(buffer []byte) (int, error) {
	for {
		n, err := c.Conn.Read(buffer)
		if !c.host.dropsTraffic() {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}
