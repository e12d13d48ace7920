package redlock_test

import (
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/model"
	"github.com/quorumlock/redlock/node"
)

// server is one simulated master, on the clock of the synctest bubble. The network is in
// link.
type server struct {
	addr string
	fast float64       // by how much its clock runs faster than ours
	wall time.Duration // by how much its wall clock is ahead

	mu    sync.Mutex
	model model.Server
	began time.Time
}

// simRules are those of the nodes: the guard is on, and a node that was wiped is in
// quarantine for as long as the test says.
var simRules = node.Rules{Guard: true, Fencing: true, MaxTTL: 1000 * time.Hour, N: 1}

func newServer(i int) *server {
	s := &server{addr: fmt.Sprintf("node%d:6379", i+1), began: time.Now()}
	s.model = model.Server{Clock: s.clock, Publish: func(string, string) bool { return false }, Data: model.NewData(), Identity: "id"}
	s.model.Answer(&simRules, &node.Request{Op: node.Vouch, Other: s.model.Identity})
	return s
}

func (s *server) clock() int64 {
	passed := time.Since(s.began)
	return s.began.Add(passed + time.Duration(float64(passed)*s.fast) + s.wall).UnixNano()
}

func (s *server) execute(req node.Request) node.Reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Op == node.Settle {
		req.TTL = 0 // see simRules
	}
	return node.ParseReply(req, node.Result{Value: s.model.Answer(&simRules, &req)}, simRules)
}

// wipe restarts the server without its keys, and without its counters if that is wanted.
// It is in quarantine for d then.
func (s *server) wipe(d time.Duration, counters bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.model.Data
	s.model.Data = model.NewData()
	if !counters {
		s.model.KeepCounters(old)
	}
	s.model.Quarantine(simRules, d)
}

func (s *server) floor() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.model.Floor()
}

func (s *server) counter(key string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.model.Counter(key)
}

func (s *server) setCounter(key string, n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.model.SetCounter(key, n)
}

// put sets a key for somebody else; a ttl of 0 means for ever.
func (s *server) put(key, value string, ttl time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.model.Put(key, value, ttl)
}

func (s *server) del(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.model.Del(key)
}

// get returns the value of a key, or "", and when it expires.
func (s *server) get(key string) (value string, expires time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, left := s.model.Get(key)
	return value, time.Now().Add(left)
}
