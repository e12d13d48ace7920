package wire

import "github.com/quorumlock/redlock/internal/protocol"

// This file has the argument function of each operation, which lists the ARGV of its script in
// order. The type codec explains how one function serves both to write and to read them.

func acquireArguments(c *codec, req *protocol.Request) {
	acquire := protocol.AcquireOf(req)
	c.preparedTTL(&acquire.TTL)
	c.fencing()
	c.guard()
	c.eviction()
	c.standing(&acquire.Standing)
	if c.decoding {
		*req = acquire.Request()
	}
}

func acquireArgumentsPerLock(c *codec, req *protocol.Request) {
	acquire := protocol.AcquireOf(req)
	c.preparedValue(&acquire.Value)
	c.counter()
	c.preparedToken(&acquire.ProposedToken)
	if c.decoding {
		*req = acquire.Request()
	}
}

func acquireAllArguments(c *codec, req *protocol.Request) {
	acquireAll := protocol.AcquireAllOf(req)
	c.preparedTTL(&acquireAll.TTL)
	c.fencing()
	c.guard()
	c.eviction()
	c.preparedToken(&acquireAll.ProposedToken)
	c.standing(&acquireAll.Standing)
	c.entryValuesAndCounters(acquireAll.Entries)
	if c.decoding {
		*req = acquireAll.Request()
	}
}

// entryValuesAndCounters writes or reads the value for each key of an AcquireAll. With fencing, the
// numbers of the keys' token counters follow. Decoding skips those, since they follow from the keys.
func (c *codec) entryValuesAndCounters(entries []protocol.Entry) {
	if c.decoding {
		for i := range entries {
			c.text(&entries[i].Value)
		}
		return
	}
	c.words = append(c.words, c.prepared.All.Values...)
	if c.rules.Fencing {
		c.words = append(c.words, c.prepared.All.Counters...)
	}
}

func extendArguments(c *codec, req *protocol.Request) {
	extend := protocol.ExtendOf(req)
	c.preparedTTL(&extend.TTL)
	c.fencing()
	c.guard()
	c.failoverLag()
	c.eviction()
	if c.decoding {
		*req = extend.Request()
	}
}

func extendArgumentsPerLock(c *codec, req *protocol.Request) {
	extend := protocol.ExtendOf(req)
	c.preparedValue(&extend.Value)
	c.counter()
	c.preparedToken(&extend.Token)
	c.flag(&extend.Repair)
	if c.decoding {
		*req = extend.Request()
	}
}

func releaseArgumentsPerLock(c *codec, req *protocol.Request) {
	release := protocol.ReleaseOf(req)
	c.preparedValue(&release.Value)
	c.text(&release.RestoreValue)
	if c.decoding {
		*req = release.Request()
	}
}

func resumeArguments(c *codec, req *protocol.Request) {
	resume := protocol.ResumeOf(req)
	c.preparedValue(&resume.Value)
	c.preparedTTL(&resume.TTL)
	c.guard()
	c.counterIfFencing()
	c.preparedToken(&resume.ProposedToken)
	c.text(&resume.OldValue)
	c.eviction()
	if c.decoding {
		*req = resume.Request()
	}
}

func fenceArguments(c *codec, req *protocol.Request) {
	fence := protocol.FenceOf(req)
	c.preparedValue(&fence.Value)
	c.counter()
	c.preparedToken(&fence.Token)
	c.failoverLag()
	if c.decoding {
		*req = fence.Request()
	}
}

func expireArguments(c *codec, req *protocol.Request) {
	expire := protocol.ExpireOf(req)
	c.preparedValue(&expire.Value)
	c.text(&expire.Placeholder)
	c.millis(&expire.PlaceholderTTL)
	if c.decoding {
		*req = expire.Request()
	}
}

func scanArguments(c *codec, req *protocol.Request) {
	scan := protocol.ScanOf(req)
	c.text(&scan.Pattern)
	c.text(&scan.Cursor)
	if c.decoding {
		*req = scan.Request()
	}
}

func pollArguments(c *codec, req *protocol.Request) {
	poll := protocol.PollOf(req)
	c.preparedValue(&poll.LockerID)
	c.integer(&poll.SlotCount)
	c.guard()
	c.eviction()
	c.counterIfFencing()
	c.flag(&poll.WakeOthers)
	c.integer(&poll.FirstSlot)
	c.queueEntries(&poll.Entries)
	if c.decoding {
		*req = poll.Request()
	}
}

// queueEntries writes or reads the queue entries at the end of a Poll's arguments. Each entry takes three
// arguments.
func (c *codec) queueEntries(entries *[]protocol.QueueEntry) {
	const wordsPerEntry = 3
	if c.decoding {
		for range len(c.words) / wordsPerEntry {
			*entries = append(*entries, protocol.QueueEntry{})
		}
	}
	for i := range *entries {
		entry := &(*entries)[i]
		c.text(&entry.Waiter)
		c.unsigned(&entry.Ticket)
		c.millis(&entry.Live)
	}
}

func passArguments(c *codec, req *protocol.Request) {
	pass := protocol.PassOf(req)
	c.preparedValue(&pass.Value)
	c.text(&pass.Successor)
	c.guard()
	c.counterIfFencing()
	c.preparedToken(&pass.ProposedToken)
	c.eviction()
	c.text(&pass.Suffix)
	c.integer(&pass.SlotCount)
	if c.decoding {
		*req = pass.Request()
	}
}

func enterArguments(c *codec, req *protocol.Request) {
	enter := protocol.EnterOf(req)
	c.waiterName(&enter.Value, &enter.TTL)
	c.preparedToken(&enter.Ticket)
	c.millis(&enter.EntryLifetime)
	if c.decoding {
		*req = enter.Request()
	}
}

func leaveArguments(c *codec, req *protocol.Request) {
	leave := protocol.LeaveOf(req)
	c.waiterName(&leave.Value, &leave.TTL)
	c.flag(&leave.KeepLock)
	if c.decoding {
		*req = leave.Request()
	}
}

func slotsArguments(c *codec, req *protocol.Request) {
	slots := protocol.SlotsOf(req)
	c.waiterName(&slots.Value, &slots.TTL)
	c.preparedToken(&slots.Ticket)
	c.millis(&slots.EntryLifetime)
	c.integer(&slots.SlotCount)
	c.integer(&slots.FirstSlot)
	if c.decoding {
		*req = slots.Request()
	}
}

func leaveSlotsArguments(c *codec, req *protocol.Request) {
	leaveSlots := protocol.LeaveSlotsOf(req)
	c.waiterName(&leaveSlots.Value, &leaveSlots.TTL)
	c.integer(&leaveSlots.SlotCount)
	if c.decoding {
		*req = leaveSlots.Request()
	}
}

func echoArguments(c *codec, req *protocol.Request) {
	echo := protocol.EchoOf(req)
	c.text(&echo.Channel)
	c.text(&echo.Text)
	if c.decoding {
		*req = echo.Request()
	}
}

func settleArguments(c *codec, req *protocol.Request) {
	settle := protocol.SettleOf(req)
	c.preparedToken(&settle.Floor)
	c.unsigned(&settle.SurveyedAt)
	c.millis(&settle.Grace)
	c.optionalUnsigned(&settle.ClientUnixMillis)
	c.preparedTTL(&settle.MaxTTL)
	c.millis(&settle.MinQuarantine)
	c.failoverLag()
	c.optionalMillis(&settle.SurveyedMaxTTL)
	c.eviction()
	if c.decoding {
		*req = settle.Request()
	}
}

func surveyArguments(c *codec, req *protocol.Request) {
	survey := protocol.SurveyOf(req)
	c.text(&survey.Pattern)
	c.fleetSize()
	c.text(&survey.Cursor)
	if c.decoding {
		*req = survey.Request()
	}
}

func vouchArguments(c *codec, req *protocol.Request) {
	vouch := protocol.VouchOf(req)
	c.millis(&c.rules.MaxTTL)
	c.fleetSize()
	c.text(&vouch.Identity)
	c.preparedToken(&vouch.Floor)
	c.optionalUnsigned(&vouch.Deadline)
	c.failoverLag()
	c.eviction()
	if c.decoding {
		*req = vouch.Request()
	}
}

func setMaxTTLArguments(c *codec, req *protocol.Request) {
	setMaxTTL := protocol.SetMaxTTLOf(req)
	c.preparedTTL(&setMaxTTL.MaxTTL)
	c.fleetSize()
	c.eviction()
	if c.decoding {
		*req = setMaxTTL.Request()
	}
}

func watchArguments(c *codec, req *protocol.Request) {
	watch := protocol.WatchOf(req)
	c.flag(&watch.ExpectEpoch)
	c.eviction()
	if c.decoding {
		*req = watch.Request()
	}
}

func admitArguments(c *codec, req *protocol.Request) {
	admit := protocol.AdmitOf(req)
	c.guard()
	c.millis(&admit.MinQuarantine)
	c.flag(&admit.ExpectEpoch)
	c.failoverLag()
	c.optionalUnsigned(&admit.ClientUnixMillis)
	c.eviction()
	c.preparedTTL(&admit.LongestTTL)
	if c.decoding {
		*req = admit.Request()
	}
}
