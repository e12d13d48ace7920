package embedded

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// infoResponder answers INFO, of which miniredis implements only two sections. It also answers redis.call('INFO')
// in a script, which miniredis dispatches like any other command.
type infoResponder struct {
	store *miniredis.Miniredis
	// dispatcher is the part of miniredis that counts connections and commands.
	dispatcher *server.Server
	eviction   *evictor
	role       *role
	// aofEnabled is the value of the field aof_enabled: 1 for a persistent server, and 0 otherwise.
	aofEnabled int
	// runID is the value of the field run_id, which identifies one start of a server.
	runID string
	// replicationID holds the string for the field master_replid, which identifies the history of the data.
	replicationID atomic.Value
	// changes is the value of the field rdb_changes_since_last_save. It counts only the commands with which the
	// library creates a key, and an embedded server never saves.
	changes atomic.Int64
}

// newInfoResponder returns a responder with a new run ID and replication ID, as Redis has after each start.
func newInfoResponder(store *miniredis.Miniredis, persistent bool, eviction *evictor, role *role) *infoResponder {
	r := &infoResponder{store: store, dispatcher: store.Server(), eviction: eviction, role: role, runID: randomID()}
	if persistent {
		r.aofEnabled = 1
	}
	r.replicationID.Store(randomID())
	return r
}

// handleCommand executes INFO and SYNC, and returns false for any other command. SYNC, the first command of a
// replica or a backup, changes the replication ID, as it does in Redis.
func (r *infoResponder) handleCommand(client *server.Peer, cmd string, args []string) bool {
	switch cmd {
	case "SET", "ZADD":
		if len(args) > 0 { // A handshake calls each command without arguments, to see whether it exists.
			r.changes.Add(1)
		}
	case "INFO":
		client.WriteBulk(r.render(args))
		return true
	case "SYNC":
		r.store.Lock() // The ID must not change while a script runs.
		r.replicationID.Store(randomID())
		r.store.Unlock()
		client.WriteBulk("") // The reply has no data, since an embedded server cannot be replicated.
		return true
	}
	return false
}

// render returns the reply to INFO for the named sections. As in Redis, an unknown section is empty.
func (r *infoResponder) render(sectionNames []string) string {
	isRequested := func(name string) bool {
		return slices.ContainsFunc(sectionNames, func(arg string) bool { return strings.EqualFold(arg, name) })
	}
	sections := r.allSections()
	if len(sectionNames) > 0 && !isRequested("default") && !isRequested("all") && !isRequested("everything") {
		sections = slices.DeleteFunc(sections, func(section string) bool {
			heading, _, _ := strings.Cut(section, "\r")
			return !isRequested(strings.TrimPrefix(heading, "# "))
		})
	}
	return strings.Join(sections, "\r\n")
}

// allSections returns the text of each section of INFO, including its heading.
func (r *infoResponder) allSections() []string {
	return []string{
		"# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\nrun_id:" + r.runID + "\r\n",
		fmt.Sprintf("# Clients\r\nconnected_clients:%d\r\n", r.dispatcher.ClientsLen()),
		"# Memory\r\n" + r.eviction.infoMemoryLines(),
		fmt.Sprintf("# Persistence\r\nloading:0\r\nrdb_changes_since_last_save:%d\r\nrdb_last_save_time:0\r\naof_enabled:%d\r\n",
			r.changes.Load(), r.aofEnabled),
		fmt.Sprintf("# Stats\r\ntotal_connections_received:%d\r\ntotal_commands_processed:%d\r\n",
			r.dispatcher.TotalConnections(), r.dispatcher.TotalCommands()) +
			"total_net_repl_input_bytes:0\r\n" + r.eviction.infoStatsLines(),
		"# Replication\r\nrole:" + r.role.name() + "\r\nconnected_slaves:0\r\nmaster_replid:" + r.replicationID.Load().(string) +
			"\r\nmaster_replid2:" + strings.Repeat("0", 40) + "\r\nmaster_repl_offset:0\r\n",
	}
}

// randomID returns 40 random hexadecimal digits, which is the format of the IDs in INFO.
func randomID() string {
	var id [20]byte
	_, _ = rand.Read(id[:]) // rand.Read never fails.
	return hex.EncodeToString(id[:])
}
