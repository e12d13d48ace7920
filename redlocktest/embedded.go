package redlocktest

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// embedded is a miniredis that never listens itself: every connection is a
// net.Pipe that the wire joins to a client.
type embedded struct {
	addr    string // for errors
	persist Persistence
	wire    *wire // holds back what a paused node must not see

	mu   sync.Mutex // for changes of up and data; held for a dial, never for a wait
	up   atomic.Bool
	data *miniredis.Miniredis // kept over a restart when persistence says so
}

func (e *embedded) start(empty bool) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := e.data
	if m == nil || empty || e.persist == None {
		m = miniredis.NewMiniRedis()
		m.ClockTTL(true)
	} else {
		// Close has cancelled the context that blocking commands run under.
		m.Ctx, m.CtxCancel = context.WithCancel(context.Background())
	}
	first, err := m.Dial() // starts the server, without a listener
	if err != nil {
		return fmt.Errorf("redlocktest: embedded node %s: %w", e.addr, err)
	}
	_ = first.Close()
	scripts := newScripts(m, m.Server())
	memory := newMemory(m)
	info := infoHook(m, e.persist, memory)
	scripts.dispatch("SCRIPT", "FLUSH") // no Redis keeps its script cache over a restart
	m.Server().SetPreHook(func(c *server.Peer, cmd string, args ...string) bool {
		return info(c, cmd, args...) || memory.hook(c, cmd, args) || scripts.hook(c, cmd, args)
	})
	e.data = m
	e.up.Store(true)
	return nil
}

// kill drops the connections, and the server with them; the data stay for a
// start that wants them.
func (e *embedded) kill() {
	e.mu.Lock()
	wasUp, m := e.up.Swap(false), e.data
	e.mu.Unlock()
	if !wasUp {
		return
	}
	// In this order, since miniredis.Close forgets its server first, and a
	// script still queued on a dying connection then runs into a nil pointer:
	// cancel blocked commands, end the connections, and only then close.
	m.CtxCancel()
	m.Server().Close()
	m.Close()
	e.wire.resume() // the next server is not paused
}

// dial connects to the server without any fault in between.
func (e *embedded) dial() (net.Conn, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.up.Load() { // miniredis would start itself again
		return nil, refused(e.addr)
	}
	return e.data.Dial()
}

func (e *embedded) alive() bool { return e.up.Load() }
func (e *embedded) pause()      { e.wire.pause() }
func (e *embedded) resume()     { e.wire.resume() }

// refused is the error that a dial to a closed port gets.
func refused(addr string) error {
	a, _ := net.ResolveTCPAddr("tcp", addr)
	return &net.OpError{Op: "dial", Net: "tcp", Addr: a,
		Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// infoHook answers INFO, of which miniredis knows two sections only. It also
// sees redis.call('INFO', ...) from a script, which miniredis dispatches like
// any other command. Each call makes new identities, as each start of Redis
// does. SYNC, with which a replica or a backup begins, gives the data a new one.
func infoHook(m *miniredis.Miniredis, persist Persistence, memory *memory) server.Hook {
	srv, runID := m.Server(), randomID()
	var replID atomic.Value
	replID.Store(randomID())
	aof := min(int(persist), 1)
	sections := func() []string {
		return []string{
			"# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\nrun_id:" + runID + "\r\n",
			fmt.Sprintf("# Clients\r\nconnected_clients:%d\r\n", srv.ClientsLen()),
			"# Memory\r\n" + memory.settings(),
			fmt.Sprintf("# Persistence\r\nloading:0\r\naof_enabled:%d\r\n", aof),
			fmt.Sprintf("# Stats\r\ntotal_connections_received:%d\r\ntotal_commands_processed:%d\r\ntotal_net_repl_input_bytes:0\r\n",
				srv.TotalConnections(), srv.TotalCommands()) + memory.stats(),
			"# Replication\r\nrole:master\r\nconnected_slaves:0\r\nmaster_replid:" + replID.Load().(string) +
				"\r\nmaster_replid2:" + strings.Repeat("0", 40) + "\r\nmaster_repl_offset:0\r\n",
		}
	}
	return func(c *server.Peer, cmd string, args ...string) bool {
		switch cmd {
		case "INFO":
		case "SYNC":
			m.Lock() // not while a script runs
			replID.Store(randomID())
			m.Unlock()
			c.WriteBulk("") // no data: nobody can replicate this
			return true
		default:
			return false
		}
		wanted := func(name string) bool {
			return slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, name) })
		}
		found := sections()
		if len(args) > 0 && !wanted("default") && !wanted("all") && !wanted("everything") {
			found = slices.DeleteFunc(found, func(s string) bool { return !wanted(s[len("# "):strings.IndexByte(s, '\r')]) })
		}
		c.WriteBulk(strings.Join(found, "\r\n")) // an unknown section is empty, as in Redis
		return true
	}
}

func randomID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails
	return fmt.Sprintf("%x", b)
}
