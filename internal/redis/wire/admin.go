package wire

// This file has the arguments and results of the operations that inspect locks or administer a fleet.

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

func inspectArguments(c *argumentCodec, req *protocol.Request) {
	inspect := protocol.InspectOf(req)
	c.boolArgument(&inspect.ListsAll)
	c.boolArgument(&inspect.CutsValue)
	if c.decoding {
		*req = inspect.Request()
	}
}

func forceArguments(c *argumentCodec, req *protocol.Request) {
	force := protocol.ForceOf(req)
	if c.decoding {
		force.Values = make([]string, len(c.commandWords))
	}
	for i := range force.Values {
		c.stringArgument(&force.Values[i])
	}
	if c.decoding {
		*req = force.Request()
	}
}

func scanArguments(c *argumentCodec, req *protocol.Request) {
	scan := protocol.ScanOf(req)
	c.keyPatternArgument(&scan.Pattern)
	c.stringArgument(&scan.Cursor)
	if c.decoding {
		*req = scan.Request()
	}
}

func vouchArguments(c *argumentCodec, req *protocol.Request) {
	vouch := protocol.VouchOf(req)
	maxTTL := cmp.Or(vouch.MaxTTL, c.rules.MaxTTL)
	c.millisArgument(&maxTTL)
	c.layoutArgument()
	c.stringArgument(&vouch.Identity)
	c.preparedToken(&vouch.Floor)
	c.optionalUintArgument(&vouch.Deadline)
	c.failoverLagArgument()
	c.evictionStateArgument()
	c.boolArgument(&vouch.Force)
	if c.decoding {
		c.rules.MaxTTL = maxTTL
		*req = vouch.Request()
	}
}

func setMaxTTLArguments(c *argumentCodec, req *protocol.Request) {
	setMaxTTL := protocol.SetMaxTTLOf(req)
	c.preparedTTL(&setMaxTTL.MaxTTL)
	c.layoutArgument()
	c.evictionStateArgument()
	if c.decoding {
		*req = setMaxTTL.Request()
	}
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
	var scan protocol.ScanReply
	scan.Keys, ok = parseStrings(list[1:])
	if cursor != 0 {
		scan.More = true
		scan.Cursor = wordToText(list[0])
	}
	return scan.Reply(), ok
}
