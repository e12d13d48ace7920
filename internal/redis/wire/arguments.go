package wire

import (
	"cmp"
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
)

// This file has the argument functions for locks, handoffs and the restart guard. Each lists the ARGV of its script in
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

func checkWriteArguments(c *argumentCodec, _ *protocol.Request) {
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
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
	word := cmp.Or(string(poll.Announce), poll.Overload)
	if word == "" && poll.WakeOthers {
		word = onlyWake
	}
	c.stringArgument(&word)
	poll.WakeOthers = word != ""
	if strings.HasPrefix(word, string(protocol.MessageOverload)) {
		poll.Overload = word
	} else if word != onlyWake {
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

func handoffArguments(c *argumentCodec, req *protocol.Request) {
	handoff := protocol.HandoffOf(req)
	c.preparedValue(&handoff.Value)
	c.stringArgument(&handoff.Successor)
	c.restartGuardArguments()
	c.tokenCounterArgumentIfFencing()
	c.preparedToken(&handoff.ProposedToken)
	c.evictionStateArgument()
	c.stringArgument(&handoff.Suffix)
	c.intArgument(&handoff.SlotCount)
	if c.decoding {
		*req = handoff.Request()
	}
}

func markArguments(c *argumentCodec, _ *protocol.Request) {
	c.layoutArgument()
	c.evictionStateArgument()
}

func catchUpArguments(c *argumentCodec, req *protocol.Request) {
	catchUp := protocol.CatchUpOf(req)
	c.preparedToken(&catchUp.Floor)
	c.uintArgument(&catchUp.SurveyedAt)
	c.millisArgument(&catchUp.Grace)
	c.optionalUintArgument(&catchUp.ClientUnixMillis)
	c.preparedTTL(&catchUp.MaxTTL)
	c.millisArgument(&catchUp.MinQuarantine)
	c.failoverLagArgument()
	c.optionalMillisArgument(&catchUp.SurveyedMaxTTL)
	c.evictionStateArgument()
	c.millisArgument(&catchUp.LongLockTTL)
	c.stringArgument((*string)(&catchUp.LongLockStep))
	c.layoutArgument()
	if c.decoding {
		*req = catchUp.Request()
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
	if c.decoding {
		*req = admit.Request()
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
