package upstream

// miniredis is a test double on which the restart guard cannot work, so a node leaves the guard out there. That is decided
// for each connection. Other nodes thus keep their guard, and so does a real server that takes over the address.

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// WasMiniredis reports whether the latest handshake reached miniredis. It does not use the mutex.
func (s *Server) WasMiniredis() bool { return s.lastServerWasMiniredis.Load() }

// hasGuard reports whether the restart guard applies to the server.
func (c *Conn) hasGuard() bool { return c.facts.options.Guard && !c.isMiniredis }

// recordWhetherMiniredis takes what a handshake has found, and tells the user if the guard is left out.
func (f *Facts) recordWhetherMiniredis(conn *Conn, isMiniredis bool) {
	conn.isMiniredis = isMiniredis
	if isMiniredis {
		conn.duplex = nil // Each batch has to pass doAndVerifyMiniredis.
	}
	f.lastServerWasMiniredis.Store(isMiniredis)
	if isMiniredis && f.options.Guard && f.options.OnMiniredis != nil {
		f.options.OnMiniredis(f.options.Name)
	}
}

// doAndVerifyMiniredis is Do for miniredis. It discards the results of any other server, to which a pool, a hook or a proxy
// may switch without breaking the connection. If all commands fail, as after SetError, their errors are kept.
func (c *Conn) doAndVerifyMiniredis(ctx context.Context, commands [][]any, results []wire.Result) error {
	allCommands := append([][]any{servercheck.AskServerName()}, commands...)
	allResults := make([]wire.Result, len(allCommands))
	err := c.raw.Do(ctx, allCommands, allResults)
	hasValue := func(result wire.Result) bool { return result.Value != nil }
	if allResults[0].Value != servercheck.MiniredisName && slices.ContainsFunc(allResults, hasValue) {
		return ErrOtherServerReplied
	}
	copy(results, allResults[1:])
	return err
}

// checkMiniredisCanRun returns an error if the server is miniredis, and the request asks about its restart guard. The
// other requests of the guard only follow an answer to one of these.
func (c *Conn) checkMiniredisCanRun(req *protocol.Request) error {
	asksAboutGuard := req.Op == protocol.OpWatch || req.Op == protocol.OpMark || req.Op == protocol.OpSurvey
	if c.isMiniredis && asksAboutGuard {
		return nodeerror.ErrMiniredis
	}
	return nil
}
