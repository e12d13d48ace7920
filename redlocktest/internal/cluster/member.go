package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/process"
)

// commandTimeout limits each command of the Admin.
const commandTimeout = 10 * time.Second

// Member is one server of a cluster. The caller serializes Start, Kill, Pause and Resume.
type Member struct {
	// Index is the member's position in the Layout: the masters come first.
	Index int

	admin   *Admin
	process *process.Server
	// announcedAddr is where clients and replicas connect: the address of the process, or that of a proxy.
	announcedAddr string
	relay         *busRelay
	// id is the result of CLUSTER MYID, and nil until Admin.Add.
	id atomic.Pointer[string]
	// client sends the commands of the Admin. Each Start replaces it, because a go-redis client that has failed to
	// dial keeps failing for up to a second.
	client atomic.Pointer[redis.Client]
	paused atomic.Bool
	closed atomic.Bool
	// replicationCut is true while no master lets the member replicate.
	replicationCut atomic.Bool
	// cutsMu serializes applyCuts, so that the latest state of the cuts is the one that stays on the server.
	cutsMu sync.Mutex
}

// NewMember prepares a process to be a server of the cluster, but does not start it. The caller must close the member.
func (a *Admin) NewMember(index int, server *process.Server, announcedAddr string) (*Member, error) {
	m := &Member{Index: index, admin: a, process: server, announcedAddr: announcedAddr}
	relay, err := startBusRelay(func(senderID string) bool { return m.isCut() || a.isCut(senderID) })
	if err != nil {
		return nil, err
	}
	m.relay = relay
	m.client.Store(m.NewClient())
	defaults := []string{
		"--cluster-require-full-coverage", "no",
		"--cluster-replica-validity-factor", "0",
		"--repl-diskless-sync-delay", "0", // By default a master waits 5 s for more replicas.
		"--repl-ping-replica-period", "1", // CLUSTER SLOTS omits a replica that has received nothing yet.
	}
	fixed := []string{
		"--cluster-enabled", "yes",
		// The file lies outside the data directory, so that the server keeps its identity when it loses its data.
		"--cluster-config-file", filepath.Join(server.Dir, "nodes.conf"),
		"--cluster-node-timeout", strconv.FormatInt(a.layout.NodeTimeout.Milliseconds(), 10),
		"--cluster-port", portOf(relay.serverAddr),
		"--cluster-announce-ip", loopbackIP,
		"--cluster-announce-port", portOf(announcedAddr),
		"--cluster-announce-bus-port", portOf(relay.addr),
		"--masteruser", m.replicationUser(),
		"--masterauth", "any", // The user takes any password, but without one a replica does not log in.
	}
	server.ExtraArgs = slices.Concat(defaults, server.ExtraArgs, fixed)
	return m, nil
}

const loopbackIP = "127.0.0.1"

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// ID returns the member's name in the cluster, or "" before Admin.Add.
func (m *Member) ID() string {
	id := m.id.Load()
	if id == nil {
		return ""
	}
	return *id
}

// NewClient returns a client that bypasses any proxy, and obeys the deadline of a context. The caller must close it.
func (m *Member) NewClient() *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr:                  m.process.Addr,
		Password:              m.process.Password,
		ContextTimeoutEnabled: true,
		ReadTimeout:           commandTimeout,
	})
}

// Start starts the process. If discardData is true, it starts without keys, but still as the same member.
func (m *Member) Start(discardData bool) error {
	if err := m.process.Start(discardData); err != nil {
		return err
	}
	previous := m.client.Swap(m.NewClient())
	_ = previous.Close()
	if m.ID() == "" {
		return nil // Admin.Form creates the users, once all members exist.
	}
	return m.applyCuts()
}

// Kill ends the process.
func (m *Member) Kill() {
	m.process.Kill()
	m.paused.Store(false)
}

// Pause stops the process.
func (m *Member) Pause() {
	m.paused.Store(true)
	m.process.Pause()
}

// Resume resumes a paused process, and applies the partitions that started or healed during the pause.
func (m *Member) Resume() {
	m.process.Resume()
	if wasPaused := m.paused.Swap(false); wasPaused {
		_ = m.applyCuts() // It fails only if the process has died, and the next Start repeats it.
	}
}

// Running reports whether the process has not exited.
func (m *Member) Running() bool { return m.process.Running() }

// Dial opens a connection to the process.
func (m *Member) Dial() (net.Conn, error) { return m.process.Dial() }

// Close frees the member's ports and connections. It does not end the process.
func (m *Member) Close() error {
	m.closed.Store(true)
	m.relay.close()
	return m.client.Load().Close()
}

// isResponsive reports whether a command to the member can be expected to return.
func (m *Member) isResponsive() bool { return m.Running() && !m.paused.Load() }

// meet sends CLUSTER MEET for each of the other members. A member that already knows m learns its role and hash slots
// immediately, whereas the next regular ping may take half a node timeout.
func (m *Member) meet(others []*Member) error {
	var errs []error
	for _, other := range others {
		if other != m {
			errs = append(errs, m.do("CLUSTER", "MEET", loopbackIP, portOf(other.announcedAddr), portOf(other.relay.addr)))
		}
	}
	return errors.Join(errs...)
}

// do makes the member execute a command.
func (m *Member) do(command ...any) error {
	_, err := m.send(command...)
	return err
}

// doText makes the member execute a command whose reply is a string.
func (m *Member) doText(command ...any) (string, error) {
	reply, err := m.send(command...)
	if err != nil {
		return "", err
	}
	return reply.Text()
}

// send makes the member execute a command of two or more words. The error omits all later words, which may hold
// a password.
func (m *Member) send(command ...any) (*redis.Cmd, error) {
	if !m.isResponsive() {
		return nil, fmt.Errorf("redlocktest: %s %s: %s is down or paused", command[0], command[1], m.announcedAddr)
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	reply := m.client.Load().Do(ctx, command...)
	if err := reply.Err(); err != nil {
		return nil, fmt.Errorf("redlocktest: %s %s on %s: %w", command[0], command[1], m.announcedAddr, err)
	}
	return reply, nil
}
