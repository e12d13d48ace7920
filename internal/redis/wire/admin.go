package wire

// This file has the arguments and results of the operations that inspect locks or administer a fleet.

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

func inspectArguments(c *argumentCodec, req *protocol.Request) {
	c.boolArgument(&req.ListsAll)
	c.boolArgument(&req.CutsValue)
}

func forceArguments(c *argumentCodec, req *protocol.Request) {
	if c.decoding {
		req.All = slices.Repeat([]protocol.Entry{{Key: req.Key}}, len(c.commandWords))
	}
	for i := range req.All {
		c.stringArgument(&req.All[i].Value)
	}
}

func scanArguments(c *argumentCodec, scan *protocol.Scan) {
	c.keyPatternArgument(&scan.Pattern)
	c.stringArgument(&scan.Cursor)
}

func vouchArguments(c *argumentCodec, vouch *protocol.Vouch) {
	c.millisArgument(&vouch.MaxTTL)
	c.layoutArgument()
	c.stringArgument(&vouch.Identity)
	c.uintArgument(&vouch.Floor)
	c.optionalUintArgument(&vouch.Deadline)
	c.failoverLagArgument()
	c.evictionStateArgument()
	c.boolArgument(&vouch.Force)
}

func setMaxTTLArguments(c *argumentCodec, req *protocol.Request) {
	c.preparedTTL(&req.TTL)
	c.layoutArgument()
	c.evictionStateArgument()
}

func parseInspect(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	list, _ := result.([]any)
	if len(list) < 2 || !unpackList(list[:2], &reply.Left, &reply.Holder) {
		return protocol.Reply{}, false
	}
	reply.Vote = protocol.GrantedIf(list[0] != pttlNoKey)
	reply.Readers, ok = parseStrings(list[2:])
	return reply, ok
}

func parseCheckHolder(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	reply.Holder, ok = result.(string)
	reply.Vote = protocol.GrantedIf(reply.Holder == req.Value)
	return reply, ok
}

func parseSetMaxTTL(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	oldMillis, ok := result.(int64)
	return protocol.Reply{Vote: protocol.GrantedIf(oldMillis > 0), MaxTTL: time.Duration(oldMillis) * time.Millisecond}, ok
}

func parseScan(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	list, _ := result.([]any)
	var cursor uint64
	if len(list) == 0 || !unpackElement(list[0], &cursor) {
		return protocol.Reply{}, false
	}
	reply.Vote = quorum.Granted
	reply.Keys, ok = parseStrings(list[1:])
	if cursor != 0 {
		reply.State = protocol.StateMore
		reply.Key = wordToText(list[0])
	}
	return reply, ok
}
