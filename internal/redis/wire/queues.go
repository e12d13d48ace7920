package wire

// This file has the arguments and results of the operations of waiting, other than a poll and a handoff.

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

func valueArgument(c *argumentCodec, req *protocol.Request) { c.preparedValue(&req.Value) }

func slotsArguments(c *argumentCodec, req *protocol.Request) {
	c.intArgument(&req.Slots)
	c.intArgument(&req.FirstSlot)
}

func echoArguments(c *argumentCodec, echo *protocol.Echo) {
	if echo.LockerID != "" {
		echo.Channel = c.space.Qualify(keyspace.Channel(echo.LockerID))
	}
	c.stringArgument(&echo.Channel)
	c.stringArgument(&echo.Text)
}

func parseSlots(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	ok = unpackList(result, &reply.Left, &reply.Free, &reply.HasSpareSlots)
	reply.Vote = protocol.GrantedIf(len(reply.Free) > 0)
	reply.ListsSlots = true
	return reply, ok && slotsInRange(reply.Free, req.Slots)
}

// unpackRefusal is unpackList for the refusal of an acquire, which may end with the listing of a semaphore.
func unpackRefusal(req *protocol.Request, result any, targets ...any) (*protocol.Reply, bool) {
	var listed []any
	if req.Slots == 0 || !unpackList(result, append(targets, &listed)...) {
		return nil, unpackList(result, targets...)
	}
	listing, ok := parseSlots(req, listed)
	return &listing, ok
}
