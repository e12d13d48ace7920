package wire

// This file has the arguments and the result of acquire-all.lua.

import (
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

func acquireAllArguments(c *argumentCodec, req *protocol.Request) {
	c.preparedTTL(&req.TTL)
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
	c.preparedToken(&req.Token)
	c.queueStandingArgument(req)
	c.entryValuesAndCounters(req.All)
}

// entryValuesAndCounters writes or reads the value for each key of an AcquireAll. With fencing, the
// numbers of the keys' token counters follow. Decoding skips those, since they follow from the keys.
func (c *argumentCodec) entryValuesAndCounters(entries []protocol.Entry) {
	if c.decoding {
		for i := range entries {
			c.stringArgument(&entries[i].Value)
		}
		return
	}
	c.commandWords = append(c.commandWords, c.prepared.All.Values...)
	if c.rules.Fencing {
		c.commandWords = append(c.commandWords, c.prepared.All.Counters...)
	}
}

func parseAcquireAll(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	if _, isToken := result.(int64); isToken {
		return parseGrant(req, result)
	}
	var takenKeyNumber int64 // Lua counts from 1.
	reply.Listing, ok = unpackRefusal(req, result, &reply.Left, &reply.Holder, &takenKeyNumber)
	if !ok || takenKeyNumber < 1 || int(takenKeyNumber) > len(req.All) {
		return protocol.Reply{}, false
	}
	reply.Vote = quorum.Refused
	reply.Key = req.All[takenKeyNumber-1].Key
	return reply, true
}
