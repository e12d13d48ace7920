// Package model is one Redis master in Go, as far as locks need one. It answers the
// commands of package node as the Lua scripts do, and much faster. A test asks both the
// same. Simulations use it. It has no eviction policy.
package model

import (
	"fmt"

	"github.com/quorumlock/redlock/node"
)

// Server is a master. Its caller guards it.
type Server struct {
	// Clock is the wall clock, in ns.
	Clock func() int64
	// Publish sends a message to a channel, and reports whether anybody listens there.
	Publish func(channel, message string) bool
	// Run is the run_id, and Identity the master_replid. Promoted says that the server was
	// a replica before.
	Run, Identity string
	Promoted      bool
	Data          Data
	Seen          Seen

	scripts map[string]bool // that it has been sent, by hash
}

// Seen counts what a server has been through.
type Seen struct {
	Scripts    int // that it has run
	Admissions int // quarantines that began
	Quarantine int // votes withheld because of one
	Repaired   int // values that were set again (R12)
	Passed     int // keys that went to who waited for them (R13)
	Unknown    int // scripts that it did not know any more
}

// Start begins a new process with the data that is there.
func (s *Server) Start(run string) {
	s.Run, s.scripts = run, make(map[string]bool)
}

// FlushScripts forgets the scripts, but no data.
func (s *Server) FlushScripts() { clear(s.scripts) }

// serverError is an answer of a server.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// Do executes a command.
func (s *Server) Do(words []any) node.Result {
	switch words[0] {
	case "info":
		return node.Result{Value: s.info(words[1])}
	case "ping":
		return node.Result{Value: "PONG"}
	case "eval", "evalsha":
		return s.eval(words)
	}
	return node.Result{Err: serverError(fmt.Sprintf("ERR unknown command '%v'", words[0]))}
}

func (s *Server) info(section any) string {
	switch section {
	case "server":
		return "run_id:" + s.Run + "\r\n"
	case "replication":
		return "role:master\r\nmaster_replid:" + s.Identity + "\r\n"
	case "stats":
		return "evicted_keys:0\r\n"
	}
	return "maxmemory:0\r\nmaxmemory_policy:noeviction\r\n"
}

func (s *Server) eval(words []any) node.Result {
	s.Seen.Scripts++
	c, ok := node.ParseCommand(words)
	switch {
	case !ok: // The only script that is no operation asks which commands are missing.
		return node.Result{Value: []any{}}
	case words[0] == "eval":
		s.scripts[c.Op.String()] = true
	case !s.scripts[c.Op.String()]:
		s.Seen.Unknown++
		return node.Result{Err: serverError("NOSCRIPT No matching script. Please use EVAL.")}
	}
	answers := make([]any, len(c.Requests))
	for i := range c.Requests {
		answers[i] = s.Answer(&c.Rules, &c.Requests[i])
	}
	switch c.Op {
	case node.Acquire, node.Extend, node.Release: // those that take a batch
		return node.Result{Value: answers}
	}
	return node.Result{Value: answers[0]}
}

const (
	yes = int64(1)
	no  = int64(0)
)

func given(is bool) int64 {
	if is {
		return yes
	}
	return no
}

// Answer does what the script of an operation does, and says the same.
func (s *Server) Answer(rules *node.Rules, req *node.Request) any {
	switch req.Op {
	case node.Acquire:
		return s.acquire(rules, req)
	case node.AcquireAll:
		return s.acquireAll(rules, req)
	case node.Extend:
		return s.extend(rules, req)
	case node.Release:
		return s.release(req)
	case node.Expire:
		return s.expire(req)
	case node.Resume:
		return s.resume(rules, req)
	case node.Fence:
		return s.fence(rules, req)
	case node.Inspect:
		return append(s.holder(req.Key), s.readersOf(req.Key)...)
	case node.Force:
		return s.force(req.Key)
	case node.Enter:
		return s.enter(req)
	case node.Leave:
		return s.leave(req)
	case node.Pass:
		return s.pass(rules, req)
	case node.Poll:
		return s.poll(rules, req)
	case node.Slots:
		return s.slots(req)
	case node.Echo:
		return given(s.Publish(req.Other, req.Next))
	case node.LeaveSlots:
		return s.leaveSlots(req)
	case node.Mark:
		return s.mark()
	case node.Settle:
		return s.settle(rules, req)
	case node.Survey:
		return s.survey(rules)
	case node.SetMaxTTL:
		return s.setMaxTTL(rules, req)
	case node.Vouch:
		return s.vouch(rules, req)
	}
	if req.Op.String() == "admit" { // The operations that a node sends by itself are not exported.
		return s.admit(rules, req)
	}
	return s.watch(req)
}
