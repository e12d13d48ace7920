package wire

// This file has the arguments and results of the operations of waiting, other than a poll and a handoff.

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

func relayArguments(c *argumentCodec, req *protocol.Request) { c.preparedValue(&req.Value) }

func enterArguments(c *argumentCodec, req *protocol.Request) {
	enter := protocol.EnterOf(req)
	c.waiterNameArgument(&enter.Value, &enter.TTL)
	c.preparedToken(&enter.Ticket)
	c.millisArgument(&enter.EntryLifetime)
	if c.decoding {
		*req = enter.Request()
	}
}

func leaveArguments(c *argumentCodec, req *protocol.Request) {
	leave := protocol.LeaveOf(req)
	c.waiterNameArgument(&leave.Value, &leave.TTL)
	c.boolArgument(&leave.KeepLock)
	if c.decoding {
		*req = leave.Request()
	}
}

func slotsArguments(c *argumentCodec, req *protocol.Request) {
	slots := protocol.SlotsOf(req)
	c.waiterNameArgument(&slots.Value, &slots.TTL)
	c.preparedToken(&slots.Ticket)
	c.millisArgument(&slots.EntryLifetime)
	c.intArgument(&slots.SlotCount)
	c.intArgument(&slots.FirstSlot)
	if c.decoding {
		*req = slots.Request()
	}
}

func leaveSlotsArguments(c *argumentCodec, req *protocol.Request) {
	leaveSlots := protocol.LeaveSlotsOf(req)
	c.waiterNameArgument(&leaveSlots.Value, &leaveSlots.TTL)
	c.intArgument(&leaveSlots.SlotCount)
	if c.decoding {
		*req = leaveSlots.Request()
	}
}

func echoArguments(c *argumentCodec, req *protocol.Request) {
	echo := protocol.EchoOf(req)
	if echo.LockerID != "" {
		echo.Channel = c.space.Qualify(keyspace.Channel(echo.LockerID))
	}
	c.stringArgument(&echo.Channel)
	c.stringArgument(&echo.Text)
	if c.decoding {
		*req = echo.Request()
	}
}

func parseEnter(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	ok = unpackList(result, &reply.Left, &reply.Holder, &reply.Now, &reply.First)
	reply.Vote = protocol.GrantedIf(reply.Holder == req.Value)
	return reply, ok
}

func parseSlots(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	ok = unpackList(result, &reply.Left, &reply.Free, &reply.Now, &reply.First)
	reply.Vote = protocol.GrantedIf(len(reply.Free) > 0)
	return reply, ok && slotsInRange(reply.Free, req.Slots)
}
