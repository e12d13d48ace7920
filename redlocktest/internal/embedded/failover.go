package embedded

import (
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/alicebob/miniredis/v2/server"
)

// replicaDB is the database that holds the data of the server's replica. Redis has no database of this number, so no
// client uses it.
const replicaDB = 1000

// copyToReplica copies database 0 into the database ARGV[1]. It is a script, so that no command comes in between.
const copyToReplica = `for _, key in ipairs(redis.call('KEYS', '*')) do
  redis.call('COPY', key, key, 'DB', ARGV[1])
end`

// Replicate keeps a copy of database 0 for Promote. The server must be running.
func (s *Server) Replicate() error {
	s.store.DB(replicaDB).FlushDB()
	dispatch(s.store.Server(), "EVAL", copyToReplica, "0", strconv.Itoa(replicaDB))
	return nil
}

// Demote makes the server behave as a replica until its next start. The server must be running.
func (s *Server) Demote() error {
	s.role.isReplica.Store(true)
	return nil
}

// Promote starts the server again, with the data that Replicate has copied.
func (s *Server) Promote() error {
	s.Kill()
	s.store.SwapDB(0, replicaDB)
	s.store.DB(replicaDB).FlushDB()
	return s.start(true)
}

// role records whether a server is a master or a replica. Each start creates a new role.
type role struct {
	// dispatcher is the part of miniredis that knows which commands only read.
	dispatcher *server.Server
	isReplica  atomic.Bool
}

// commandsWithoutWrites lists the commands that a replica accepts although miniredis does not mark them as read-only.
// The commands that a script calls are checked individually.
var commandsWithoutWrites = []string{
	"AUTH", "CLIENT", "CONFIG", "DISCARD", "ECHO", "EVAL", "EVALSHA", "EXEC", "HELLO", "INFO", "MULTI", "PING",
	"PSUBSCRIBE", "PUBLISH", "PUNSUBSCRIBE", "QUIT", "SCRIPT", "SELECT", "SUBSCRIBE", "SYNC", "TIME", "UNSUBSCRIBE",
}

// handleCommand refuses a write to a replica, and returns false for any other command.
func (r *role) handleCommand(client *server.Peer, cmd string) bool {
	if !r.isReplica.Load() || r.dispatcher.IsReadOnlyCommand(cmd) || slices.Contains(commandsWithoutWrites, cmd) {
		return false
	}
	client.WriteError("READONLY You can't write against a read only replica.")
	return true
}

// name returns the value of the field role in INFO.
func (r *role) name() string {
	if r.isReplica.Load() {
		return "slave"
	}
	return "master"
}
