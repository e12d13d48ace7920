package sentineltest

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/process"
)

// Server is one process of a Group: a master, a replica or a Sentinel. It keeps its address, its data and its
// configuration file through a restart, and so comes back in the role that it had. Its methods may be called from
// several goroutines.
type Server struct {
	client *redis.Client
	// port keeps other tests from taking the address while the server is down.
	port   io.Closer
	paused atomic.Bool

	// mu serializes the calls that start, end or pause the process.
	mu      sync.Mutex
	process *process.Server
}

// startServer starts redis-server with the settings as the lines of its configuration file.
func startServer(persistence process.Persistence, password string, settings, args []string) (*Server, error) {
	addr, port, err := ports.Reserve()
	if err != nil {
		return nil, err
	}
	s := &Server{
		client:  redis.NewClient(&redis.Options{Addr: addr, Password: password, ContextTimeoutEnabled: true}),
		port:    port,
		process: &process.Server{Addr: addr, Persistence: persistence, Password: password, ExtraArgs: args},
	}
	if err := s.configureAndStart(settings); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *Server) configureAndStart(settings []string) error {
	dir, err := os.MkdirTemp("", "sentineltest-")
	if err != nil {
		return err
	}
	s.process.Dir = dir
	s.process.ConfigFile = filepath.Join(dir, "server.conf")
	if err := os.WriteFile(s.process.ConfigFile, []byte(strings.Join(settings, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	return s.Start()
}

// Addr returns the server's host:port.
func (s *Server) Addr() string { return s.process.Addr }

// Port returns the port of Addr.
func (s *Server) Port() string {
	_, port, _ := net.SplitHostPort(s.Addr())
	return port
}

// Client returns an administrative client, which is closed with the group.
func (s *Server) Client() *redis.Client { return s.client }

// Info returns a field of INFO, or "" if the server lacks the field, is down or is paused.
func (s *Server) Info(field string) string {
	if !s.answers() {
		return ""
	}
	_, rest, _ := strings.Cut(s.client.Info(context.Background()).Val(), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// Start starts the server and returns when it has loaded its data. A running server is killed first.
func (s *Server) Start() error { return s.start(false) }

// StartEmpty is like Start, but the server has lost its data.
func (s *Server) StartEmpty() error { return s.start(true) }

func (s *Server) start(discardData bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process.Kill()
	s.paused.Store(false)
	return s.process.Start(discardData)
}

// Stop shuts the server down with SIGTERM, and returns when it has exited.
func (s *Server) Stop() {
	s.Resume()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process.Stop()
}

// Kill ends the server with SIGKILL, and returns when it has exited.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process.Kill()
}

// Pause freezes the server with SIGSTOP.
func (s *Server) Pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused.Store(true)
	s.process.Pause()
}

// Resume ends a Pause.
func (s *Server) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process.Resume()
	s.paused.Store(false)
}

// Running reports whether the process has not exited. A paused server counts as running.
func (s *Server) Running() bool { return s.process.Running() }

// answers reports whether a command to the server can be expected to return.
func (s *Server) answers() bool { return s.Running() && !s.paused.Load() }

func (s *Server) close() {
	s.Kill()
	_ = s.client.Close()
	_ = s.port.Close()
	_ = os.RemoveAll(s.process.Dir)
}
