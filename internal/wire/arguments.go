package wire

import (
	"cmp"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// This file has the argument function of each operation but the extensions, which lists the ARGV of its script in
// order. The type argumentCodec explains how one function serves both to write and to read them.

func acquireArguments(c *argumentCodec, req *protocol.Request) {
	acquire := protocol.AcquireOf(req)
	c.preparedTTL(&acquire.TTL)
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
	c.queueStandingArgument(&acquire.Standing)
	if c.decoding {
		*req = acquire.Request()
	}
}

func acquireArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	acquire := protocol.AcquireOf(req)
	c.preparedValue(&acquire.Value)
	c.tokenCounterArgument()
	c.preparedToken(&acquire.ProposedToken)
	if c.decoding {
		*req = acquire.Request()
	}
}

func acquireAllArguments(c *argumentCodec, req *protocol.Request) {
	acquireAll := protocol.AcquireAllOf(req)
	c.preparedTTL(&acquireAll.TTL)
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
	c.preparedToken(&acquireAll.ProposedToken)
	c.queueStandingArgument(&acquireAll.Standing)
	c.entryValuesAndCounters(acquireAll.Entries)
	if c.decoding {
		*req = acquireAll.Request()
	}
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

func releaseArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	release := protocol.ReleaseOf(req)
	c.preparedValue(&release.Value)
	c.stringArgument(&release.RestoreValue)
	if c.decoding {
		*req = release.Request()
	}
}

func resumeArguments(c *argumentCodec, req *protocol.Request) {
	resume := protocol.ResumeOf(req)
	c.preparedValue(&resume.Value)
	c.preparedTTL(&resume.TTL)
	c.restartGuardArguments()
	c.tokenCounterArgumentIfFencing()
	c.preparedToken(&resume.ProposedToken)
	c.stringArgument(&resume.OldValue)
	c.evictionStateArgument()
	if c.decoding {
		*req = resume.Request()
	}
}

func fenceArguments(c *argumentCodec, req *protocol.Request) {
	fence := protocol.FenceOf(req)
	c.preparedValue(&fence.Value)
	c.tokenCounterArgument()
	c.preparedToken(&fence.Token)
	c.failoverLagArgument()
	c.layoutArgument()
	if c.decoding {
		*req = fence.Request()
	}
}

func expireArguments(c *argumentCodec, req *protocol.Request) {
	expire := protocol.ExpireOf(req)
	c.preparedValue(&expire.Value)
	c.stringArgument(&expire.Placeholder)
	c.millisArgument(&expire.PlaceholderTTL)
	if c.decoding {
		*req = expire.Request()
	}
}

func inspectArguments(c *argumentCodec, req *protocol.Request) {
	inspect := protocol.InspectOf(req)
	c.boolArgument(&inspect.ListsAll)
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

func pollArguments(c *argumentCodec, req *protocol.Request) {
	poll := protocol.PollOf(req)
	c.preparedValue(&poll.LockerID)
	c.intArgument(&poll.SlotCount)
	c.restartGuardArguments()
	c.evictionStateArgument()
	c.tokenCounterArgumentIfFencing()
	c.whomToWake(&poll)
	c.intArgument(&poll.FirstSlot)
	c.queueEntries(&poll.Entries)
	if c.decoding {
		*req = poll.Request()
	}
}

// whomToWake writes or reads the argument that says which other waiters a Poll notifies.
func (c *argumentCodec) whomToWake(poll *protocol.Poll) {
	const onlyWake = "1"
	word := string(poll.Announce)
	if word == "" && poll.WakeOthers {
		word = onlyWake
	}
	c.stringArgument(&word)
	poll.WakeOthers = word != ""
	if word != onlyWake {
		poll.Announce = protocol.MessageKind(word)
	}
}

// queueEntries writes or reads the queue entries at the end of a Poll's arguments. Each entry takes three
// arguments.
func (c *argumentCodec) queueEntries(entries *[]protocol.QueueEntry) {
	const wordsPerEntry = 3
	if c.decoding {
		for range len(c.commandWords) / wordsPerEntry {
			*entries = append(*entries, protocol.QueueEntry{})
		}
	}
	for i := range *entries {
		entry := &(*entries)[i]
		c.stringArgument(&entry.Waiter)
		c.uintArgument(&entry.Ticket)
		c.millisArgument(&entry.Live)
	}
}

func relayArguments(c *argumentCodec, req *protocol.Request) { c.preparedValue(&req.Value) }

func passArguments(c *argumentCodec, req *protocol.Request) {
	pass := protocol.PassOf(req)
	c.preparedValue(&pass.Value)
	c.stringArgument(&pass.Successor)
	c.restartGuardArguments()
	c.tokenCounterArgumentIfFencing()
	c.preparedToken(&pass.ProposedToken)
	c.evictionStateArgument()
	c.stringArgument(&pass.Suffix)
	c.intArgument(&pass.SlotCount)
	if c.decoding {
		*req = pass.Request()
	}
}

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

func markArguments(c *argumentCodec, _ *protocol.Request) {
	c.layoutArgument()
	c.evictionStateArgument()
}

func settleArguments(c *argumentCodec, req *protocol.Request) {
	settle := protocol.SettleOf(req)
	c.preparedToken(&settle.Floor)
	c.uintArgument(&settle.SurveyedAt)
	c.millisArgument(&settle.Grace)
	c.optionalUintArgument(&settle.ClientUnixMillis)
	c.preparedTTL(&settle.MaxTTL)
	c.millisArgument(&settle.MinQuarantine)
	c.failoverLagArgument()
	c.optionalMillisArgument(&settle.SurveyedMaxTTL)
	c.evictionStateArgument()
	c.millisArgument(&settle.LongLockTTL)
	c.stringArgument((*string)(&settle.LongLockStep))
	c.layoutArgument()
	if c.decoding {
		*req = settle.Request()
	}
}

func surveyArguments(c *argumentCodec, req *protocol.Request) {
	survey := protocol.SurveyOf(req)
	c.keyPatternArgument(&survey.Pattern)
	c.layoutArgument()
	c.stringArgument(&survey.Cursor)
	c.evictionStateArgument()
	if c.decoding {
		*req = survey.Request()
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

func watchArguments(c *argumentCodec, req *protocol.Request) {
	watch := protocol.WatchOf(req)
	c.boolArgument(&watch.ExpectEpoch)
	c.evictionStateArgument()
	c.layoutArgument()
	if c.decoding {
		*req = watch.Request()
	}
}

func admitArguments(c *argumentCodec, req *protocol.Request) {
	admit := protocol.AdmitOf(req)
	c.restartGuardArguments()
	c.millisArgument(&admit.MinQuarantine)
	c.boolArgument(&admit.ExpectEpoch)
	c.failoverLagArgument()
	c.optionalUintArgument(&admit.ClientUnixMillis)
	c.evictionStateArgument()
	c.preparedTTL(&admit.LongestTTL)
	c.boolArgument(&admit.GivesHeadStart)
	c.stringArgument(&admit.WatchRecord)
	if c.decoding {
		*req = admit.Request()
	}
}

func readLongLocksArguments(c *argumentCodec, req *protocol.Request) {
	read := protocol.ReadLongLocksOf(req)
	c.stringArgument(&read.Cursor)
	c.layoutArgument()
	c.evictionStateArgument()
	if c.decoding {
		*req = read.Request()
	}
}

func copyLongLocksArguments(c *argumentCodec, req *protocol.Request) {
	copyLocks := protocol.CopyLongLocksOf(req)
	c.stringArgument(&copyLocks.Copier)
	c.millisArgument(&copyLocks.Turn)
	c.uintArgument(&copyLocks.SurveyedAt)
	c.evictionStateArgument()
	c.layoutArgument()
	for i := range copyLocks.Locks {
		c.stringArgument(&copyLocks.Locks[i].Value)
		c.millisArgument(&copyLocks.Locks[i].Left)
	}
	if c.decoding {
		*req = copyLocks.Request()
	}
}

func findTombstoneArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	find := protocol.FindTombstoneOf(req)
	c.preparedValue(&find.Value)
	if c.decoding {
		*req = find.Request()
	}
}
