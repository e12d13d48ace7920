package longlocks

// A world is what does not change in a case of the model of a fleet.
type world struct {
	// size is the number of nodes, or 0 for three.
	size    int
	clients []behaviour
	losses  []loss

	// majorityRestarts lets so many nodes restart that no majority votes.
	majorityRestarts bool

	// durableNode makes one node lose nothing, and take part in every round that is won.
	durableNode bool

	// silentNodes lets a catch-up miss nodes that run.
	silentNodes bool

	// alwaysNoted gives every voter a note, as in a fleet that has other long locks.
	alwaysNoted bool

	// plainlyNoted gives all nodes but one a plain note at first, as a lowering of MaxTTL that has failed halfway does.
	plainlyNoted bool

	// overlap lets two catch-ups be under way.
	overlap bool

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
)

// releases says which nodes a release reaches. All but the first make a case look for ghosts.
type releases uint8

const (
	// atAnyTime lets a release reach each node at any time, again, or never.
	atAnyTime releases = iota

	// reachAll makes a release reach all nodes at once, except those that have just restarted.
	reachAll

	// leaveEntries is like reachAll, but the lists stay as they are, as with an older client's ForceUnlock.
	leaveEntries

	// missOne is like reachAll, but one node that has the value misses the release.
	missOne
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
)

func (w *world) majority() int { return w.size/2 + 1 }

// sourcesNeeded is the number of voters of which one is in every majority.
func (w *world) sourcesNeeded() int { return w.size - w.majority() + 1 }

// mayWaitOutNotes reports whether a catch-up may copy nothing, and wait instead.
func (w *world) mayWaitOutNotes() bool { return w.olderCatchUps || w.silentNodes || w.waitingOnly }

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
