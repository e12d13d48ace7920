// Package model simulates one Redis master, as far as locks need one.
//
// A [Server] parses each command with package wire, and computes in Go the result that the Lua script
// would return. That is much faster than running the script, which simulations need. Most methods
// mirror one script or one Lua function, and a test sends the same requests to the model and to the
// scripts. The model has no eviction policy and no replicas.
//
// docs/internals/rules.md specifies the protocol, including epochs, catch-ups and long locks.
package model

import (
	"fmt"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
)

// Server is one simulated master. It is not safe for concurrent use.
type Server struct {
	// Clock returns the server's wall-clock time in ns.
	Clock func() int64
	// Publish sends a message to a channel, and reports whether anybody is subscribed.
	Publish func(channel, message string) bool
	// RunID is the run_id, which identifies the server process.
	RunID string
	// Identity is the master_replid, which identifies the server's data.
	Identity string
	// Promoted is true if the server was a replica before.
	Promoted bool
	// Data is what the server stores.
	Data Data
	// Stats counts the events on the server.
	Stats Stats
	// scripts has the names of the operations whose scripts the server has been sent.
	scripts map[string]bool
}

// Stats counts the events on a server, so that a test can check what it has exercised.
type Stats struct {
	// Scripts counts the calls of scripts.
	Scripts int
	// Admissions counts the quarantines that began.
	Admissions int
	// Quarantine counts the votes that were withheld because of a quarantine.
	Quarantine int
	// Repaired counts the missing values that an Extend set again (R12).
	Repaired int
	// Copied counts the long locks that a catch-up has set (R19).
	Copied int
	// Handoffs counts the keys that were handed off to a waiter (R13).
	Handoffs int
	// Unknown counts the calls of scripts that the server did not have.
	Unknown int
}

// Start simulates the start of a new process with this run_id. The data stays, and the scripts are
// forgotten.
func (s *Server) Start(run string) {
	s.RunID = run
	s.scripts = make(map[string]bool)
}

// FlushScripts makes the server forget its scripts, but no data.
func (s *Server) FlushScripts() { clear(s.scripts) }

// serverError is an error that the simulated server returns.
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
		return "# Server\r\nrun_id:" + s.RunID + "\r\n"
	case "replication":
		return "# Replication\r\nrole:master\r\nmaster_replid:" + s.Identity + "\r\n"
	case "stats":
		return "# Stats\r\nevicted_keys:0\r\n"
	}
	return "# Memory\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n"
}

func (s *Server) eval(words []any) node.Result {
	s.Stats.Scripts++
	if op, isLoad := wire.ParseLoad(words); isLoad {
		s.scripts[op.String()] = true
		return node.Result{Value: resultNo}
	}
	c, ok := wire.ParseCommand(words)
	switch {
	case !ok: // The only script that belongs to no operation asks which commands are missing.
		return node.Result{Value: []any{}}
	case words[0] == "eval":
		s.scripts[c.Op.String()] = true
	case !s.scripts[c.Op.String()]:
		s.Stats.Unknown++
		return node.Result{Err: serverError("NOSCRIPT No matching script. Please use EVAL.")}
	}
	answers := make([]any, len(c.Requests))
	for i := range c.Requests {
		answers[i] = s.Answer(&c.Rules, &c.Requests[i])
	}
	return node.Result{Value: WithReceipt(wire.ReceiptOf(words), c, answers)}
}

// Scripts and commands return these numbers.
const (
	resultYes = int64(1)
	resultNo  = int64(0)
	// resultRepaired is the result of an Extend that has set a missing value again.
	resultRepaired = int64(2)
	// pttlNoKey is what PTTL returns for a key that does not exist.
	pttlNoKey = int64(-2)
	// pttlNoExpiry is what PTTL returns for a key that never expires.
	pttlNoExpiry = int64(-1)
)

// boolResult returns a condition in the form in which scripts do.
func boolResult(condition bool) int64 {
	if condition {
		return resultYes
	}
	return resultNo
}

// Answer executes one request, and returns what its script would return.
func (s *Server) Answer(rules *protocol.Rules, req *protocol.Request) any {
	switch req.Op {
	case protocol.OpAcquire:
		return s.withListing(req, s.acquire(rules, req))
	case protocol.OpAcquireAll:
		return s.withListing(req, s.acquireAll(rules, req))
	case protocol.OpExtend:
		return s.extend(rules, req)
	case protocol.OpRelease:
		return s.release(req)
	case protocol.OpExpire:
		return s.expire(protocol.ExpireOf(req))
	case protocol.OpResume:
		return s.resume(rules, req)
	case protocol.OpFence:
		return s.fence(rules, req)
	case protocol.OpInspect:
		return s.inspect(req)
	case protocol.OpForce:
		return s.force(req)
	case protocol.OpCheckHolder:
		return s.checkHolder(req)
	case protocol.OpHandoff:
		return s.handoff(rules, req)
	case protocol.OpPoll:
		return s.poll(rules, req)
	case protocol.OpSlots:
		return s.slots(req)
	case protocol.OpRelay:
		return s.relay(req)
	case protocol.OpEcho:
		echo := protocol.ParametersOf[protocol.Echo](req)
		return boolResult(s.Publish(echo.Channel, echo.Text))
	case protocol.OpMark:
		return s.mark(rules)
	case protocol.OpCatchUp:
		return s.catchUp(rules, protocol.ParametersOf[protocol.CatchUp](req))
	case protocol.OpSurvey:
		return s.survey(rules)
	case protocol.OpSetMaxTTL:
		return s.setMaxTTL(rules, req)
	case protocol.OpVouch:
		return s.vouch(rules, protocol.ParametersOf[protocol.Vouch](req))
	case protocol.OpReadLongLocks:
		return s.readLongLocks(rules, protocol.ParametersOf[protocol.ReadLongLocks](req))
	case protocol.OpCopyLongLocks:
		return s.copyLongLocks(rules, protocol.ParametersOf[protocol.CopyLongLocks](req))
	case protocol.OpCopyPlaceholders:
		return s.copyPlaceholders(protocol.ParametersOf[protocol.CopyPlaceholders](req))
	case protocol.OpFindTombstone:
		return s.findTombstone(req)
	case protocol.OpCheckWrite:
		return s.checkWrite(rules)
	case protocol.OpAdmit:
		return s.admit(rules, protocol.ParametersOf[protocol.Admit](req))
	}
	return s.watch(rules, protocol.ParametersOf[protocol.Watch](req))
}
