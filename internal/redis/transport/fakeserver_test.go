package transport

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// forever is a delay that outlasts every time limit.
const forever = 24 * time.Hour

// resultGranted and resultRefused are the values that a script returns for a plain grant and a plain refusal.
const (
	resultGranted int64 = 1
	resultRefused int64 = 0
)

// errorReply is an error sent by a server. A stubbed reply with any other error type breaks the connection.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

const (
	errNoPermission  errorReply = "NOPERM this user has no permissions"
	errWrongPassword errorReply = "WRONGPASS invalid username-password pair"
	errNoScript      errorReply = "NOSCRIPT No matching script"
	errOutOfMemory   errorReply = "OOM command not allowed"
)

// fakeServer stores no data and returns stubbed replies. It simulates what the embedded server cannot: replicas,
// clusters, proxies, and the failure of one chosen command. By default it is a master that votes and grants every
// request.
type fakeServer struct {
	runID string

	mu sync.Mutex
	// replies holds the next replies to each command, keyed by the name from eventsOfCommand.
	replies map[string][]any
	// delays holds the latency of commands, keyed by command name or by Redis key.
	delays map[string]time.Duration
}

func newFakeServer(runID string) *fakeServer {
	s := &fakeServer{runID: runID, replies: make(map[string][]any), delays: make(map[string]time.Duration)}
	s.stubReplies("info server", "run_id:"+runID)
	s.stubReplies("info replication", s.masterInfo(0))
	s.stubReplies("info memory", "maxmemory:0")
	s.stubReplies("info stats", "evicted_keys:0")
	s.stubReplies("missing commands", []any{})
	s.stubReplies("admit", votingStatusWithFloor(7))
	s.stubReplies("watch", votingStatusWithFloor(7))
	s.stubReplies("cluster nodes", singleMemberCluster)
	s.stubReplies("config get cluster-node-timeout", []any{"cluster-node-timeout", "2000"})
	s.stubReplies("config get min-replicas-to-write", []any{"min-replicas-to-write", "1"})
	s.stubReplies("config get min-replicas-max-lag", []any{"min-replicas-max-lag", "7"})
	s.stubReplies("look", rollCallReply(wire.RollCallVotes))
	return s
}

// stubReplies sets the next replies to a command, in order. The last reply repeats indefinitely.
func (s *fakeServer) stubReplies(name string, replies ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replies[name] = replies
}

// delayReplies delays the replies to all commands with the given name or key.
func (s *fakeServer) delayReplies(nameOrKey string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delays[nameOrKey] = delay
}

func (s *fakeServer) nextReply(command fakeEvent) (reply any, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delay = max(s.delays[command.name], s.delays[command.req.Key])
	replies := s.replies[command.name]
	switch {
	case command.name == "time":
		return []any{time.Now().Unix(), 0}, delay
	case len(replies) == 0 && strings.HasPrefix(command.name, "script with"):
		return int64(len(wire.KeysOf(command.words))), delay
	case len(replies) == 0:
		return resultGranted, delay
	case len(replies) > 1:
		s.replies[command.name] = replies[1:]
	}
	return replies[0], delay
}

// masterInfo returns INFO replication of a master with the given number of replicas. The replication backlog is active
// if there is at least one.
func (s *fakeServer) masterInfo(replicas int) string {
	info := fmt.Sprintf("role:master\r\nmaster_replid:%s\r\nrepl_backlog_active:%d\r\n", s.runID, min(replicas, 1))
	for i := range replicas {
		info += fmt.Sprintf("slave%d:ip=127.0.0.1,port=%d,state=online,offset=1,lag=0\r\n", i, i+1)
	}
	return info
}

// lostReplicasInfo returns INFO replication of a master that has a replication backlog but no replica.
func (s *fakeServer) lostReplicasInfo() string {
	return strings.Replace(s.masterInfo(0), "active:0", "active:1", 1)
}

const (
	replicaInfo = "role:slave\r\nslave_read_only:1\r\n"
	// singleMemberCluster is CLUSTER NODES of a cluster with one server.
	singleMemberCluster = "me 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383"
)

func rollCallReply(state wire.RollCallState) []any { return []any{string(state), "quarantine 1", ""} }

// votingStatusWithFloor is the result of an Admit or a Watch on a node that votes, with a MaxTTL of a minute.
func votingStatusWithFloor(floor int) []any {
	return []any{int64(60000), int64(1), int64(60000), int64(0), fmt.Sprint(floor)}
}

// abstainingStatus is the result of an Admit or a Watch on a node that does not vote, with a MaxTTL of a minute.
func abstainingStatus(reason ...any) []any {
	return []any{int64(60000), int64(0), int64(60000), int64(0), reason}
}

// eventsOfCommand returns one event for each request in a command, named after its operation. A command that carries no
// request yields a single event.
func eventsOfCommand(words []any) (events []fakeEvent) {
	if command, ok := wire.ParseCommand(words); ok {
		for _, req := range command.Requests {
			events = append(events, fakeEvent{name: opNames[command.Op], req: req, isRequest: true})
		}
		return events
	}
	event := fakeEvent{words: slices.Clone(words)}
	switch verb := words[0].(string); {
	case verb == "wait", verb == "pttl":
		event.name = verb
	case verb != "eval":
		event.name = strings.TrimSpace(fmt.Sprintln(words...))
	case words[1] == wire.MissingCommandsProbe()[1]:
		event.name = "missing commands"
	case words[1] == wire.VoidEpoch("")[1]:
		event.name = "void epoch"
	case words[1] == wire.EmptyScript()[1] && len(words) == 3:
		event.name = "script without keys"
	case words[1] == wire.EmptyScript()[1]:
		event.name = "script with keys"
		event.req = protocol.Request{Key: words[3].(string)}
	case len(words) == 3:
		event.name = "load"
	case len(words) == 4:
		event.name = "publish probe"
	default:
		event.name = words[4].(string) // This is the step of a roll call.
	}
	return []fakeEvent{event}
}
