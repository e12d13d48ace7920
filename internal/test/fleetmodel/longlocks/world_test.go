package longlocks

import "slices"

// A world is what does not change in a case of the model of a fleet.
type world struct {
	// size is the number of nodes, or 0 for three.
	size    int
	clients []behaviour
	losses  []loss

	// majorityRestarts lets so many nodes restart that no majority votes.
	majorityRestarts bool

	// rolling lets a node restart while others are in quarantine, but not while one is down or catching up.
	rolling bool

	// durableNode makes one node lose nothing, and take part in every round that is won.
	durableNode bool

	// silentNodes lets a catch-up miss nodes that run.
	silentNodes bool

	// forced lets a catch-up copy from any majority, as ForceBootstrap does while a node is silent.
	forced bool

	// tombstones is how many of them a release must leave for a ghost to be a fault. With 0 a release leaves none, as
	// with older clients.
	tombstones uint8

	// liftsBarriers lets a request lift a barrier whose values no longer compete.
	liftsBarriers bool

	// alwaysNoted gives every voter a note, as in a fleet that has other long locks.
	alwaysNoted bool

	// plainlyNoted gives all nodes but one a plain note at first, as a lowering of MaxTTL that has failed halfway does.
	plainlyNoted bool

	// overlap lets two catch-ups be under way.
	overlap bool

	// takesTurns lets overlapping catch-ups be only for different nodes, as they are unless a client stalls in its turn.
	takesTurns bool

	// olderCatchUps lets older clients end quarantines. They copy nothing, and wait out all notes.
	olderCatchUps bool

	// catchUpsIgnoreNotes lets clients from before the notes end a quarantine after their own MaxTTL.
	catchUpsIgnoreNotes bool

	// waitingOnly is the design without lists and copies, in which every node waits out the notes.
	waitingOnly bool

	releases releases
	draft    draft
}

// A behaviour is what a client may do.
type behaviour struct {
	ttl uint8

	// extensions has the TTLs for which the client may extend its lock.
	extensions []uint8
	reader     bool

	// resumes lets the client replace its value once. Only the first client may.
	resumes bool

	// downgrades makes that replacement a reader.
	downgrades bool

	// handedFor is the TTL for which nodes hand the name over to the client, or 0 if it acquires the name. It is long
	// if the previous holder is an older client. The client holds the lock once it has replaced that value.
	handedFor uint8

	// older is a client from before long locks. It lists nothing, and extends as far as any note says.
	older bool
}

// A loss is what a restart does to a node's data.
type loss string

const (
	losesAll        loss = "restarts empty"
	losesNothing    loss = "restarts with all data"
	losesLastGrants loss = "restarts without its last grants"
	loadsSnapshot   loss = "restarts from a snapshot"
	evictsKey       loss = "evicts the key, or its set of readers"
	evictsRecord    loss = "evicts the record of a Resume"
)

// releases says which nodes a release reaches. All but the first make a case look for ghosts.
type releases uint8

const (
	// atAnyTime lets a release reach each node at any time, again, or never.
	atAnyTime releases = iota

	// reachAll makes a release reach all nodes at once, except those that have just restarted.
	reachAll

	// forcedOnAll is like reachAll, but the tombstones are those of a ForceUnlock.
	forcedOnAll

	// leaveEntries is like reachAll, but the lists stay as they are, as with an older client's ForceUnlock.
	leaveEntries

	// missOne is like reachAll, but one node that has the value misses the release.
	missOne

	// reachNone is for a waiter that dies. Only the value that was handed over to it counts as a ghost.
	reachNone
)

// A draft changes one rule of the model of a fleet.
type draft uint8

const (
	noCopy draft = iota + 1
	oneSource
	sourcesInQuarantine
	ownListLeftOut
	ownListIsSource
	readingInQuarantine
	noSecondReading
	noRoundLimit
	renewalsUnlisted
	longRenewalsInQuarantine
	repeatedAcquireChangesNothing
	resumeUnlists
	replacedValueNotLive
	barrierNotLive
	anyKeyMakesLive
	copiesUnlisted
	copiesUnnoted
	copiesToVoters
	longerValueWins
	copyOverwrites
	copiedReaderReplacesReaders
	copiedWriterYieldsToReaders
	releaseEndsBarrier
	pruneDeletes
	pruneShortensKey
	pruneIgnoresPlainNotes
	noNotes
	oneKindOfNote
	evictedValueNotLive
	onlyMissingKeyIsEvicted
	tombstonesIgnored
	tombstonesReadOnce
	tombstonesReadAfterQuarantine
	earlyPruneWithoutTombstone
	undoneResumeLeavesTombstone
	oneForcedTombstoneCounts
	barrierLiftedAmongRivals
	releaseLiftsNoBarrier
	endedValuesAreCopied
	agreeingSourcesAreBelieved
)

func (w *world) majority() int { return w.size/2 + 1 }

// sourcesNeeded is the number of voters of which one is in every majority.
func (w *world) sourcesNeeded() int { return w.size - w.majority() + 1 }

// mayWaitOutNotes reports whether a catch-up may copy nothing, and wait instead.
func (w *world) mayWaitOutNotes() bool { return w.olderCatchUps || w.silentNodes || w.waitingOnly }

// mayEvict reports whether the nodes have an eviction policy.
func (w *world) mayEvict() bool { return slices.Contains(w.losses, evictsKey) }

// oldestAge is the age beyond which no rule can tell a difference.
func (w *world) oldestAge() uint8 {
	if w.keepsNotes() || w.plainlyNoted {
		return long
	}
	return short
}

// keepsNotes is false if nobody reads the notes, which would then only multiply the states.
func (w *world) keepsNotes() bool { return w.mayWaitOutNotes() && w.draft != noNotes }

// isReader reports whether a value is that of a reader.
func (w *world) isReader(v value) bool {
	if v == successor {
		return w.clients[0].reader || w.clients[0].downgrades
	}
	return w.clients[v].reader
}
