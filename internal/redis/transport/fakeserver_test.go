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

// errorReply is an error that a server has sent. Any other error among the answers breaks the connection.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

const (
	errNoPermission  errorReply = "NOPERM this user has no permissions"
	errWrongPassword errorReply = "WRONGPASS invalid username-password pair"
	errNoScript      errorReply = "NOSCRIPT No matching script"
	errOutOfMemory   errorReply = "OOM command not allowed"
)

// fakeServer stores nothing, and gives the answers that a test has prepared. So it shows in simulated time what an
// embedded server cannot: replicas, clusters, proxies, and the failure of one chosen command. Without prepared answers
// it is a master that votes and grants everything.
type fakeServer struct {
	runID string

	mu sync.Mutex
	// answers has the next answers to each command, by the name that readCommand gives it. The last one stays.
	answers map[string][]any
	// delays has the time that the server takes for a command, by the name of that or by its key.
	delays map[string]time.Duration
}

func newFakeServer(runID string) *fakeServer {
	s := &fakeServer{runID: runID, answers: make(map[string][]any), delays: make(map[string]time.Duration)}
	s.answer("info server", "run_id:"+runID)
	s.answer("info replication", s.masterInfo(0))
	s.answer("info memory", "maxmemory:0")
	s.answer("info stats", "evicted_keys:0")
	s.answer("missing commands", []any{})
	s.answer("admit", votesWithFloor(7))
	s.answer("watch", votesWithFloor(7))
	s.answer("cluster nodes", onlyMember)
	s.answer("config get cluster-node-timeout", []any{"cluster-node-timeout", "2000"})
	s.answer("config get min-replicas-to-write", []any{"min-replicas-to-write", "1"})
	s.answer("config get min-replicas-max-lag", []any{"min-replicas-max-lag", "7"})
	s.answer("look", rollCallReply(wire.RollCallVotes))
	return s
}

// answer prepares the next answers to a command.
func (s *fakeServer) answer(name string, answers ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[name] = answers
}

// delay has the server take its time for the commands with a name, or about a key.
func (s *fakeServer) delay(nameOrKey string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delays[nameOrKey] = delay
}

func (s *fakeServer) nextAnswer(command fakeEvent) (answer any, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delay = max(s.delays[command.name], s.delays[command.req.Key])
	answers := s.answers[command.name]
	switch {
	case command.name == "time":
		return []any{time.Now().Unix(), 0}, delay
	case len(answers) == 0:
		return int64(1), delay
	case len(answers) > 1:
		s.answers[command.name] = answers[1:]
	}
	return answers[0], delay
}

// masterInfo is INFO replication of a master that these many replicas follow. It has a backlog if it has any.
func (s *fakeServer) masterInfo(followers int) string {
	info := fmt.Sprintf("role:master\r\nmaster_replid:%s\r\nrepl_backlog_active:%d\r\n", s.runID, min(followers, 1))
	for i := range followers {
		info += fmt.Sprintf("slave%d:ip=127.0.0.1,port=%d,state=online,offset=1,lag=0\r\n", i, i+1)
	}
	return info
}

// desertedInfo is INFO replication of a master that has a backlog, and no replica.
func (s *fakeServer) desertedInfo() string {
	return strings.Replace(s.masterInfo(0), "active:0", "active:1", 1)
}

const (
	replicaInfo = "role:slave\r\nslave_read_only:1\r\n"
	// onlyMember is CLUSTER NODES of a cluster with one server.
	onlyMember = "me 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383"
)

func rollCallReply(state wire.RollCallState) []any { return []any{string(state), "quarantine 1", ""} }

// votesWithFloor is the result of an Admit or a Watch on a node that votes, with a MaxTTL of a minute.
func votesWithFloor(floor int) []any {
	return []any{int64(60000), int64(1), int64(60000), int64(0), fmt.Sprint(floor)}
}

// abstains is the result of an Admit or a Watch on a node that does not vote, with a MaxTTL of a minute.
func abstains(reason ...any) []any {
	return []any{int64(60000), int64(0), int64(60000), int64(0), reason}
}

// readCommand returns an event for each request in a command, named like its operation. Any other command is one event.
func readCommand(words []any) (events []fakeEvent) {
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
