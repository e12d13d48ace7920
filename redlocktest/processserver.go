package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/process"
)

const (
	// adminTimeout limits how long a process may take to change its role or password, or to copy its data.
	adminTimeout = 15 * time.Second
	// rotatedPassword is the password of a process while RejectLogins is in effect.
	rotatedPassword = "redlocktest-rotated"
)

// processServer is the redis-server process behind a node's address. A failover replaces that process.
type processServer struct {
	// current is the process that clients reach.
	current atomic.Pointer[process.Server]
	// replica is the process that Promote will put in its place, or nil.
	replica *process.Server
	// newProcess prepares a process with the node's settings, on a port and in a directory of its own.
	newProcess func() (*process.Server, error)
	// rejectsLogins is true while the password of the current process is rotatedPassword.
	rejectsLogins bool
}

func (s *processServer) Dial() (net.Conn, error) { return s.current.Load().Dial() }
func (s *processServer) Running() bool           { return s.current.Load().Running() }
func (s *processServer) Pause()                  { s.current.Load().Pause() }
func (s *processServer) Resume()                 { s.current.Load().Resume() }
func (s *processServer) Kill()                   { s.current.Load().Kill() }

func (s *processServer) Start(discardData bool) error {
	s.rejectsLogins = false
	return s.current.Load().Start(discardData)
}

func (s *processServer) Replicate() error {
	s.killReplica()
	replica, err := s.newProcess()
	if err != nil {
		return err
	}
	if err := replica.Start(true); err != nil {
		return err
	}
	s.replica = replica
	master := s.current.Load()
	if err := s.follow(replica, master); err != nil {
		return err
	}
	if err := s.waitForSync(replica); err != nil {
		return err
	}
	return s.send(replica, "REPLICAOF", "NO", "ONE")
}

// killReplica ends the replica, if there is one.
func (s *processServer) killReplica() {
	if s.replica != nil {
		s.replica.Kill()
		s.replica = nil
	}
}

func (s *processServer) Demote() error { return s.follow(s.current.Load(), s.replica) }

func (s *processServer) Promote() error {
	demoted := s.current.Swap(s.replica)
	demoted.Kill()
	s.replica = nil
	s.rejectsLogins = false
	return nil
}

// follow makes one process the replica of another.
func (s *processServer) follow(replica, master *process.Server) error {
	host, port, _ := net.SplitHostPort(master.Addr)
	return errors.Join(
		s.send(master, "CONFIG", "SET", "repl-diskless-sync-delay", "0"), // By default it waits 5 s for more replicas.
		s.send(replica, "CONFIG", "SET", "masterauth", s.password(master)),
		s.send(replica, "REPLICAOF", host, port),
	)
}

// waitForSync waits until a replica has loaded the data of its master.
func (s *processServer) waitForSync(replica *process.Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	client := s.connect(replica)
	defer client.Close()
	for {
		info, err := client.Info(ctx, "replication").Result()
		if err != nil {
			return fmt.Errorf("redlocktest: the replica on %s failed to sync with its master: %w", replica.Addr, err)
		}
		if strings.Contains(info, "master_link_status:up") {
			return nil
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (s *processServer) RejectLogins() error {
	err := s.send(s.current.Load(), "ACL", "SETUSER", "default", "resetpass", ">"+rotatedPassword)
	if err == nil {
		s.rejectsLogins = true
	}
	return err
}

func (s *processServer) AcceptLogins() error {
	server := s.current.Load()
	rule := "nopass"
	if server.Password != "" {
		rule = ">" + server.Password
	}
	err := s.send(server, "ACL", "SETUSER", "default", "resetpass", rule)
	if err == nil {
		s.rejectsLogins = false
	}
	return err
}

// password returns the current password of one of the node's processes, or "".
func (s *processServer) password(server *process.Server) string {
	if s.rejectsLogins && server == s.current.Load() {
		return rotatedPassword
	}
	return server.Password
}

// connect returns a new client of a process, which the caller must close.
func (s *processServer) connect(server *process.Server) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: server.Addr, Password: s.password(server), ReadTimeout: adminTimeout})
}

// send makes a process execute one command. The error omits the arguments, which may hold a password.
func (s *processServer) send(server *process.Server, command ...any) error {
	client := s.connect(server)
	defer client.Close()
	if err := client.Do(context.Background(), command...).Err(); err != nil {
		return fmt.Errorf("redlocktest: %s on %s: %w", command[0], server.Addr, err)
	}
	return nil
}
