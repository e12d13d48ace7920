package address

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
)

// maxSentinelIdleTime is how long after its last use a connection to a Sentinel is used again. A firewall may have
// forgotten an older one, and finding that out would cost a timeout in the middle of a failover.
const maxSentinelIdleTime = 10 * time.Second

// sentinelReport is what one Sentinel says about a group. A Sentinel's user may lack the right to all but the master,
// and the other fields are zero then.
type sentinelReport struct {
	// master is the host and port of the master.
	master string
	// configEpoch rises with each failover.
	configEpoch uint64
	// id identifies the Sentinel, also across restarts and changes of its address.
	id string
	// peers maps the host and port of each other Sentinel to its ID.
	peers map[string]string
	// isCutOff says that the Sentinel has lost sight of enough Sentinels to fail the master over, and of enough
	// replicas for a successor to vote (R9). It would not have heard of that successor.
	isCutOff bool
}

// sentinelConn is the connection to one Sentinel, which it makes when needed. It is not safe for concurrent use.
type sentinelConn struct {
	dialer *dialer
	addr   string

	// client sends over socket, and never dials. It is nil before the first connection. It serves all later ones too,
	// because go-redis gives each client a label of its own in its metrics.
	client *redis.Client
	// socket is the latest connection. go-redis reads this field on a goroutine of its own.
	socket atomic.Pointer[net.Conn]
	isOpen bool
	usedAt time.Time
}

// ask returns the Sentinel's report. On an open connection that takes one round trip.
func (c *sentinelConn) ask(ctx context.Context) (*sentinelReport, error) {
	if c.isOpen && time.Since(c.usedAt) < maxSentinelIdleTime {
		report, err := c.readReport(ctx)
		if err == nil || isTimeout(err) {
			return report, err
		}
		// The Sentinel may have restarted, or ended the login, since the connection was last used.
	}
	c.disconnect()
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	return c.readReport(ctx)
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// connect does its own dialing, because go-redis keeps dialing after the context is cancelled.
func (c *sentinelConn) connect(ctx context.Context) error {
	socket, err := c.dialer.dial(ctx, c.dialer.address.network, c.addr)
	if err != nil {
		return err
	}
	c.socket.Store(&socket)
	c.isOpen = true
	if c.client == nil {
		c.client = c.newClient()
	}
	return nil
}

func (c *sentinelConn) newClient() *redis.Client {
	a := c.dialer.address
	ofMaster := c.dialer.options
	options := &redis.Options{
		Addr:     c.addr,
		Dialer:   func(context.Context, string, string) (net.Conn, error) { return *c.socket.Load(), nil },
		Username: a.sentinelLogin.user,
		Password: a.sentinelLogin.password,

		ClientName:               ofMaster.ClientName,
		Protocol:                 ofMaster.Protocol,
		MaxRetries:               -1,
		ReadTimeout:              ofMaster.ReadTimeout,
		WriteTimeout:             ofMaster.WriteTimeout,
		DisableIdentity:          ofMaster.DisableIdentity,
		MaintNotificationsConfig: ofMaster.MaintNotificationsConfig,
		PoolSize:                 1,
	}
	neweroptions.DisablePipelinePool(options)
	return redis.NewClient(options)
}

// readReport sends the questions as one pipeline. It closes the connection after an error.
func (c *sentinelConn) readReport(ctx context.Context) (*sentinelReport, error) {
	socket := *c.socket.Load()
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() }) // Only that interrupts a read.
	defer stop()

	name := c.dialer.address.masterName
	// SENTINEL MASTER has an address too. But the Sentinel that leads a failover shows the old one there until it has
	// moved all replicas. The epoch is read first, so that a new epoch never comes with an old address.
	state := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	master := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	id := redis.NewStringCmd(ctx, "sentinel", "myid")
	peers := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", name)
	replicas := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "replicas", name)
	_, err := c.client.Pipelined(ctx, func(pipeline redis.Pipeliner) error {
		return pipeline.BatchProcess(ctx, state, master, id, peers, replicas)
	})
	// A report that has broken off may lack just the part that shows the Sentinel to be cut off.
	brokeOff := slices.ContainsFunc([]error{id.Err(), peers.Err(), replicas.Err()}, func(err error) bool {
		return !nodeerror.ServerReplied(err)
	})
	if len(master.Val()) != 2 || brokeOff {
		c.disconnect()
		return nil, cmp.Or[error](master.Err(), err, redis.Nil)
	}
	c.usedAt = time.Now()

	report := &sentinelReport{
		master:   net.JoinHostPort(master.Val()[0], master.Val()[1]),
		id:       id.Val(),
		peers:    make(map[string]string),
		isCutOff: isCutOff(peers.Val(), replicas.Val()),
	}
	report.configEpoch, _ = strconv.ParseUint(state.Val()["config-epoch"], 10, 64)
	for _, peer := range peers.Val() {
		report.peers[net.JoinHostPort(peer["ip"], peer["port"])] = peer["runid"]
	}
	return report, nil
}

// isCutOff takes what a Sentinel says about the other Sentinels and the replicas; see sentinelReport.
//
// A Sentinel never forgets either, so pods that return under new addresses leave ever more lost ones behind, and most
// may be lost in a healthy group. One that still reaches another is therefore believed. It could be on the smaller side
// of a split only among five or more.
func isCutOff(peers, replicas []map[string]string) bool {
	const (
		peersOfAFailover           = 2 // Fewer are no majority without this Sentinel.
		replicasOfAVotingSuccessor = 2 // These are the successor itself and its first replica.
	)
	hasLostAllPeers := len(peers) >= peersOfAFailover && countLost(peers) == len(peers)
	return hasLostAllPeers && countLost(replicas) >= replicasOfAVotingSuccessor
}

// countLost counts the Sentinels or replicas that a Sentinel does not reach. It flags one as s_down only after
// down-after-milliseconds, counted anew from its own restart, so one that is disconnected counts too.
func countLost(instances []map[string]string) int {
	lost := 0
	for _, instance := range instances {
		flags := strings.Split(instance["flags"], ",")
		if slices.Contains(flags, "s_down") || slices.Contains(flags, "disconnected") {
			lost++
		}
	}
	return lost
}

// disconnect closes the connection, and leaves the client ready for the next one.
func (c *sentinelConn) disconnect() {
	if !c.isOpen {
		return
	}
	c.closeSocket()
	if c.client.PoolStats().IdleConns > 0 {
		// go-redis cannot see that a TLS connection is closed, and drops it only after a command has failed.
		_ = c.client.Ping(context.Background()).Err()
	}
}

func (c *sentinelConn) closeSocket() {
	socket := *c.socket.Load()
	_ = socket.Close()
	c.isOpen = false
}

// close closes the connection and the client.
func (c *sentinelConn) close() {
	if c.client == nil {
		return
	}
	_ = c.client.Close()
	c.closeSocket() // The client may never have taken it.
	c.client = nil
}
