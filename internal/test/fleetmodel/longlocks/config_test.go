package longlocks

import "slices"

// A config holds the parameters of one test case of the fleet model.
type config struct {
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

	// unreachableNodes lets a catch-up miss nodes that are running.
	unreachableNodes bool

	// forceBootstrap lets a catch-up copy from any majority, as ForceBootstrap does while a node is unreachable.
	forceBootstrap bool

	// tombstones is the number of tombstones that a release must leave before an orphan counts as a violation. With 0,
	// a release leaves none.
	tombstones uint8

	// liftsBarriers lets a request lift a barrier whose values no longer compete.
	liftsBarriers bool

	// alwaysNoted gives every voter a note, as in a fleet that has other long locks.
	alwaysNoted bool

	// initialPlainNotes starts all nodes but one with a plain note, as after an interrupted lowering of MaxTTL.
	initialPlainNotes bool

	// concurrentCatchUps allows two catch-ups at a time.
	concurrentCatchUps bool

	// oneCatchUpPerNode restricts concurrent catch-ups to different nodes, which holds unless a client stalls.
	oneCatchUpPerNode bool

	// waitingCatchUps lets any catch-up copy nothing and wait out all notes, as it does if a copy fails.
	waitingCatchUps bool

	// waitingOnly is the design without lists and copies, in which every node waits out the notes.
	waitingOnly bool

	releases releases
	mutation mutation
}

// A behaviour describes the actions that a client may take.
type behaviour struct {
	ttl uint8

	// extensions has the TTLs for which the client may extend its lock.
	extensions []uint8
	reader     bool

	// resumes lets the client replace its value once. Only the first client may.
	resumes bool

	// downgrades makes that replacement a reader.
	downgrades bool

	// handoffTTL is the TTL with which nodes hand the lock to the client, or 0 if the client acquires it itself. The
	// client holds the lock once it has replaced that value.
	handoffTTL uint8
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

// releases says which nodes a release reaches. All but the first make a case look for orphans.
type releases uint8

const (
	// atAnyTime lets a release reach each node at any time, again, or never.
	atAnyTime releases = iota

	// reachAll makes a release reach all nodes simultaneously, except those that have just restarted.
	reachAll

	// forcedOnAll is like reachAll, but the tombstones are those of a ForceUnlock.
	forcedOnAll

	// leaveEntries is like reachAll, but the lists stay as they are, as when the key is deleted by hand.
	leaveEntries

	// missOne is like reachAll, but one node that has the value misses the release.
	missOne

	// reachNone is for a waiter that dies. Only the value that was handed off to it counts as an orphan.
	reachNone
)

// A mutation changes one rule of the fleet model.
type mutation uint8

const (
	noCopy mutation = iota + 1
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
	evictedValueNotLive
	onlyMissingKeyIsEvicted
	tombstonesIgnored
	tombstonesReadOnce
	tombstonesReadAfterQuarantine
	earlyPruneWithoutTombstone
	undoneResumeLeavesTombstone
	oneForcedTombstoneCounts
	barrierLiftedDuringConflict
	releaseLiftsNoBarrier
	endedValuesAreCopied
	agreeingSourcesAreBelieved
)

func (cfg *config) majority() int { return cfg.size/2 + 1 }

// sourcesNeeded returns the smallest number of voters that intersects every majority.
func (cfg *config) sourcesNeeded() int { return cfg.size - cfg.majority() + 1 }

// mayWaitOutNotes reports whether a catch-up may copy nothing, and wait instead.
func (cfg *config) mayWaitOutNotes() bool {
	return cfg.waitingCatchUps || cfg.unreachableNodes || cfg.waitingOnly
}

// mayEvict reports whether the nodes have an eviction policy.
func (cfg *config) mayEvict() bool { return slices.Contains(cfg.losses, evictsKey) }

// oldestAge is the age beyond which no rule can tell a difference.
func (cfg *config) oldestAge() uint8 {
	if cfg.keepsNotes() || cfg.initialPlainNotes {
		return long
	}
	return short
}

// keepsNotes is false if nobody reads the notes, which would then only multiply the states.
func (cfg *config) keepsNotes() bool { return cfg.mayWaitOutNotes() && cfg.mutation != noNotes }

// isReader reports whether a value is that of a reader.
func (cfg *config) isReader(v value) bool {
	if v == successor {
		return cfg.clients[0].reader || cfg.clients[0].downgrades
	}
	return cfg.clients[v].reader
}
