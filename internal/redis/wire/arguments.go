package wire

import (
	"cmp"
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
)

// This file has the argument functions for locks, handoffs and the restart guard. Each lists the ARGV of its script in
// order. The type argumentCodec explains how one function serves both to write and to read them.

func grantArguments(c *argumentCodec, req *protocol.Request) {
	c.preparedTTL(&req.TTL)
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
}

func acquireArguments(c *argumentCodec, req *protocol.Request) {
	grantArguments(c, req)
	c.queueStandingArgument(req)
}

func acquireArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	c.tokenCounterArgument()
	c.preparedToken(&req.Token)
}

func checkWriteArguments(c *argumentCodec, _ *protocol.Request) {
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.evictionStateArgument()
}

func releaseArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	c.stringArgument(&req.OldValue)
}

func resumeArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	acquireArgumentsPerLock(c, req)
	c.stringArgument(&req.OldValue)
}

func fenceArguments(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	c.tokenCounterArgument()
	c.preparedToken(&req.Token)
	c.failoverLagArgument()
	c.layoutArgument()
}

func expireArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	c.stringArgument(&req.Next)
	c.millisArgument(&req.Live)
}

func pollArguments(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	c.intArgument(&req.Slots)
	c.restartGuardArguments()
	c.evictionStateArgument()
	c.tokenCounterArgumentIfFencing()
	c.whomToWake(req)
	c.intArgument(&req.FirstSlot)
	c.queueEntries(&req.QueueEntries)
}

// whomToWake writes or reads the argument that says which other waiters a Poll notifies.
func (c *argumentCodec) whomToWake(poll *protocol.Request) {
	const onlyWake = "1"
	word := cmp.Or(string(poll.Announce), poll.Overload)
	if word == "" && poll.Wake {
		word = onlyWake
	}
	c.stringArgument(&word)
	if !c.decoding {
		return
	}
	poll.Wake = word != ""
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
	c.preparedValue(&req.Value)
	c.stringArgument(&req.Next)
	c.restartGuardArguments()
	c.tokenCounterArgumentIfFencing()
	c.preparedToken(&req.Token)
	c.evictionStateArgument()
	c.stringArgument(&req.Suffix)
	c.intArgument(&req.Slots)
}

func markArguments(c *argumentCodec, _ *protocol.Request) {
	c.layoutArgument()
	c.evictionStateArgument()
}

func catchUpArguments(c *argumentCodec, catchUp *protocol.CatchUp) {
	c.uintArgument(&catchUp.Floor)
	c.uintArgument(&catchUp.SurveyedAt)
	c.millisArgument(&catchUp.Grace)
	c.optionalUintArgument(&catchUp.ClientUnixMillis)
	c.millisArgument(&catchUp.MaxTTL)
	c.millisArgument(&catchUp.MinQuarantine)
	c.failoverLagArgument()
	c.optionalMillisArgument(&catchUp.SurveyedMaxTTL)
	c.evictionStateArgument()
	c.millisArgument(&catchUp.LongLockTTL)
	c.stringArgument((*string)(&catchUp.LongLockStep))
	c.layoutArgument()
}

func watchArguments(c *argumentCodec, watch *protocol.Watch) {
	c.boolArgument(&watch.ExpectEpoch)
	c.evictionStateArgument()
	c.layoutArgument()
}

func admitArguments(c *argumentCodec, admit *protocol.Admit) {
	c.restartGuardArguments()
	c.millisArgument(&admit.MinQuarantine)
	c.boolArgument(&admit.ExpectEpoch)
	c.failoverLagArgument()
	c.optionalUintArgument(&admit.ClientUnixMillis)
	c.evictionStateArgument()
	c.millisArgument(&admit.LongestTTL)
	c.boolArgument(&admit.GivesHeadStart)
	c.stringArgument(&admit.WatchRecord)
}

func surveyArguments(c *argumentCodec, survey *protocol.Survey) {
	c.keyPatternArgument(&survey.Pattern)
	c.layoutArgument()
	c.stringArgument(&survey.Cursor)
	c.evictionStateArgument()
}
