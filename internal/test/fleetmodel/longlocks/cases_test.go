package longlocks

import (
	"cmp"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

var (
	lease             = behaviour{ttl: long}
	renewed           = behaviour{ttl: long, extensions: []uint8{long}}
	shortLock         = behaviour{ttl: short, extensions: []uint8{short}}
	growing           = behaviour{ttl: short, extensions: []uint8{short, long}}
	shortRenewed      = behaviour{ttl: long, extensions: []uint8{short, long}}
	resumed           = behaviour{ttl: long, resumes: true}
	renewedAndResumed = behaviour{ttl: long, extensions: []uint8{long}, resumes: true}

	handedOff = behaviour{ttl: long, handoffTTL: short}

	reader             = behaviour{ttl: long, reader: true}
	renewedReader      = behaviour{ttl: long, extensions: []uint8{long}, reader: true}
	shortRenewedReader = behaviour{ttl: long, extensions: []uint8{short, long}, reader: true}
	shortReader        = behaviour{ttl: short, extensions: []uint8{short}, reader: true}
	resumedReader      = behaviour{ttl: long, resumes: true, reader: true}
	downgraded         = behaviour{ttl: long, resumes: true, downgrades: true}

	allDataLost    = []loss{losesAll}
	dataKept       = []loss{losesNothing}
	dataLostOrKept = []loss{losesAll, losesNothing}
	lastGrantsLost = []loss{losesLastGrants}
	evicted        = []loss{evictsKey}
	anyEviction    = []loss{evictsKey, evictsRecord}
	snapshots      = []loss{loadsSnapshot}
	anyLoss        = []loss{losesAll, losesNothing, losesLastGrants, loadsSnapshot}
)

func clients(behaviours ...behaviour) []behaviour { return behaviours }

type fleetCase struct {
	name string
	slow bool
	config
}

// checkFleets searches all states of each case, and expects the given violation. A fleet has three nodes by default.
func checkFleets(t *testing.T, wantViolation string, cases []fleetCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			model := &fleet{config: c.config}
			model.size = cmp.Or(c.size, 3)
			checkModel(t, c.slow, model, wantViolation, model.allGoals())
		})
	}
}

// An exclusive lock never has two holders while nodes restart. Cases that set releases also check that a released value
// does not stay on the nodes as an orphan.
func TestWritersAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"a renewed lock, any loss", quick, config{clients: clients(renewed), losses: anyLoss}},
		{"a short lock is extended for long", slow, config{clients: clients(growing), losses: anyLoss}},
		{"short renewals, any loss", slow, config{clients: clients(shortRenewed), losses: anyLoss}},
		{"short renewals while all restart with their data", slow, config{clients: clients(shortRenewed), losses: dataKept, majorityRestarts: true}},
		{"short renewals on one node, with its data", quick, config{size: 1, clients: clients(shortRenewed, lease), losses: dataKept, majorityRestarts: true}},
		{"a long and a short lock", slow, config{clients: clients(renewed, shortLock), losses: anyLoss}},
		{"two long locks, any loss", slow, config{clients: clients(lease, lease), losses: anyLoss}},
		{"a renewed lock and one that is extended", slow, config{clients: clients(renewed, growing), losses: dataLostOrKept}},
		{"Resume, successful or rolled back", slow, config{clients: clients(resumed), losses: anyLoss}},
		{"two concurrent catch-ups", slow, config{clients: clients(renewed), losses: dataLostOrKept, concurrentCatchUps: true}},
		{"five nodes", slow, config{size: 5, clients: clients(renewed), losses: dataLostOrKept}},
		{"four nodes", slow, config{size: 4, clients: clients(renewed), losses: dataLostOrKept}},
		{"all restart with their data", slow, config{clients: clients(renewed), losses: dataKept, majorityRestarts: true}},
		{"all but one with the lock lose everything", slow, config{clients: clients(lease), losses: allDataLost, majorityRestarts: true, durableNode: true}},
		{"one node, with its data", quick, config{size: 1, clients: clients(renewedAndResumed, growing), losses: dataKept, majorityRestarts: true}},
		{"all lose everything, short locks", quick, config{clients: clients(shortLock, shortLock), losses: allDataLost, majorityRestarts: true}},
		{"one restarts, one is unreachable, the third has a note", slow, config{clients: clients(renewed), losses: dataLostOrKept, unreachableNodes: true, alwaysNoted: true}},
		{"any catch-up may wait instead of copying", slow, config{clients: clients(renewed), losses: anyLoss, waitingCatchUps: true}},
		{"a lock is extended under a plain note", slow, config{clients: clients(growing), losses: dataLostOrKept, initialPlainNotes: true}},
		{"no orphan if the release reaches all running nodes", slow, config{clients: clients(renewed, lease), losses: dataLostOrKept, releases: reachAll}},
		{"no orphan if the release leaves the entries", quick, config{clients: clients(lease, shortLock), losses: allDataLost, releases: leaveEntries}},
		{"a forced copy is safe if the node has lost nothing", slow, config{clients: clients(lease), losses: dataKept, majorityRestarts: true, forceBootstrap: true}},
		{"waiting only", slow, config{clients: clients(growing), losses: anyLoss, waitingOnly: true}},
		{"waiting only, one node loses its last grants", quick, config{size: 1, clients: clients(renewed, growing), losses: lastGrantsLost, majorityRestarts: true, waitingOnly: true}},
	})
}

// A reader and a writer never hold the lock together while nodes restart, even during Resume and Downgrade.
func TestReadersAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"two long readers", slow, config{clients: clients(renewedReader, reader), losses: dataLostOrKept}},
		{"a long and a short reader", slow, config{clients: clients(reader, shortReader), losses: anyLoss}},
		{"a reader with short renewals, and a writer", slow, config{clients: clients(shortRenewedReader, lease), losses: dataLostOrKept}},
		{"a reader and a writer", slow, config{clients: clients(reader, lease), losses: anyLoss}},
		{"two readers and a writer", slow, config{clients: clients(reader, shortReader, lease), losses: allDataLost}},
		{"a reader is resumed", slow, config{clients: clients(resumedReader), losses: dataLostOrKept}},
		{"Downgrade", slow, config{clients: clients(downgraded), losses: dataLostOrKept}},
		{"Downgrade, and a reader joins on one node", quick, config{size: 1, clients: clients(downgraded, renewedReader, lease), losses: dataKept, majorityRestarts: true}},
		{"no orphan among readers", slow, config{clients: clients(reader, reader), losses: dataLostOrKept, releases: reachAll}},
	})
}

// A long lock keeps excluding other clients when nodes evict its key.
func TestEvictionsAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"one node", quick, config{size: 1, clients: clients(renewedAndResumed, growing), losses: anyEviction, majorityRestarts: true}},
		{"readers on one node", quick, config{size: 1, clients: clients(renewedReader, shortReader, lease), losses: evicted, majorityRestarts: true}},
		{"all nodes", slow, config{clients: clients(lease), losses: evicted, majorityRestarts: true}},
		{"one node after the other, among other losses", slow, config{clients: clients(renewed), losses: []loss{evictsKey, losesAll}}},
	})
}

// Handing a long lock to a waiter never causes two holders, and leaves no orphan if the waiter dies.
func TestHandoffsAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"one node", quick, config{size: 1, clients: clients(handedOff, lease), losses: dataKept, majorityRestarts: true, tombstones: 1}},
		{"no orphan if the waiter dies", quick, config{size: 1, clients: clients(handedOff), losses: dataKept, majorityRestarts: true, releases: reachNone}},
		{"three nodes", slow, config{clients: clients(handedOff), losses: allDataLost, tombstones: 1}},
	})
}

// Tombstones (records of releases) keep a catch-up from restoring a released lock, and never remove a held lock.
func TestTombstonesAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"two long locks", slow, config{clients: clients(lease, lease), losses: allDataLost, tombstones: 1}},
		{"Resume, successful or rolled back", slow, config{clients: clients(resumed), losses: allDataLost, tombstones: 1}},
		{"Downgrade", slow, config{clients: clients(downgraded), losses: allDataLost, tombstones: 1}},
		{"no orphan of a missed release, if nodes keep their data", quick, config{clients: clients(lease), losses: dataKept, releases: missOne, tombstones: 1}},
		{"no orphan of a missed release that has left two tombstones", slow, config{clients: clients(lease), losses: dataLostOrKept, releases: missOne, tombstones: 2}},
		{"no orphan on a node that is its own source", quick, config{size: 1, clients: clients(lease), losses: dataKept, majorityRestarts: true, concurrentCatchUps: true, releases: forcedOnAll, tombstones: 1}},
		{"no orphan if nodes catch up together", quick, config{size: 2, clients: clients(lease), losses: dataKept, majorityRestarts: true, concurrentCatchUps: true, releases: reachAll, tombstones: 2}},
		{"no orphan of a ForceUnlock if all nodes are sources", quick, config{size: 2, clients: clients(lease), losses: dataKept, majorityRestarts: true, concurrentCatchUps: true, oneCatchUpPerNode: true, releases: forcedOnAll, tombstones: 2}},
		{"no orphan in a quick rolling restart", slow, config{clients: clients(lease), losses: dataLostOrKept, rolling: true, durableNode: true, releases: reachAll, tombstones: 1}},
	})
}

// A barrier blocks a key that has conflicting values. Lifting it after the conflict causes neither two holders nor an
// Unlock that wrongly reports a lost lock.
func TestBarriersAreSafe(t *testing.T) {
	checkFleets(t, noViolation, []fleetCase{
		{"two writers", slow, config{clients: clients(renewed, lease), losses: snapshots, liftsBarriers: true}},
		{"a reader and a writer", slow, config{clients: clients(reader, lease), losses: allDataLost, liftsBarriers: true}},
	})
}

// If a release did not lift barriers, Unlock would report the loss of a lock that a majority still has.
func TestMutationReportsAFalseLoss(t *testing.T) {
	checkFleets(t, falseLoss, []fleetCase{
		{"a release lifts no barrier", quick, config{clients: clients(lease, lease), losses: snapshots, liftsBarriers: true, mutation: releaseLiftsNoBarrier}},
	})
}

// Each case changes one rule, and the search must find two holders. This shows that the rule is necessary.
//
// The package comment defines the list, notes, tombstones and barriers.
func TestMutationsCauseTwoHolders(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	checkFleets(t, twoHolders, []fleetCase{
		{"nothing is copied", quick, config{clients: clients(lease), losses: allDataLost, mutation: noCopy}},
		{"one source is enough", quick, config{clients: clients(lease), losses: allDataLost, mutation: oneSource}},
		{"nodes in quarantine count as sources", quick, config{size: 5, clients: clients(lease), losses: allDataLost, mutation: sourcesInQuarantine}},
		{"the copy begins during the quarantine", quick, config{clients: clients(lease), losses: allDataLost, mutation: readingInQuarantine}},
		{"no limit on a round", quick, config{clients: clients(lease), losses: allDataLost, mutation: noRoundLimit}},
		{"renewals are not listed", quick, config{clients: clients(renewed), losses: allDataLost, mutation: renewalsUnlisted}},
		{"copies are not listed", quick, config{clients: clients(lease), losses: allDataLost, mutation: copiesUnlisted}},
		{"of two values the longer is copied", quick, config{clients: clients(lease, lease), losses: allDataLost, mutation: longerValueWins}},
		{"a copy replaces another value", quick, config{clients: clients(lease, shortLock), losses: dataKept, mutation: copyOverwrites}},
		{"an unlisted value is deleted immediately", quick, config{clients: clients(growing), losses: dataKept, mutation: pruneDeletes}},
		{"pruning deletes a value after its short renewal", quick, config{clients: clients(shortRenewed), losses: dataKept, mutation: pruneDeletes}},
		{"long renewals count in quarantine", quick, config{clients: clients(growing), losses: dataKept, mutation: longRenewalsInQuarantine}},
		{"an acquire that finds its value changes nothing", quick, config{size: 4, clients: clients(lease), losses: allDataLost, mutation: repeatedAcquireChangesNothing}},
		{"Resume unlists the old value", quick, config{clients: clients(resumed), losses: allDataLost, mutation: resumeUnlists}},
		{"a value that Resume may restore is not live", quick, config{clients: clients(resumed), losses: allDataLost, mutation: replacedValueNotLive}},
		{"a value in a barrier is not live", slow, config{clients: clients(lease, lease), losses: allDataLost, mutation: barrierNotLive}},
		{"one release ends a barrier", quick, config{clients: clients(lease, lease), losses: allDataLost, mutation: releaseEndsBarrier}},
		{"the node's own list is ignored when too few nodes vote", quick, config{size: 1, clients: clients(lease), losses: dataKept, majorityRestarts: true, mutation: ownListLeftOut}},
		{"a node that votes takes a late copy", quick, config{clients: clients(lease), losses: allDataLost, concurrentCatchUps: true, mutation: copiesToVoters}},
		{"a long lock leaves no note", quick, config{clients: clients(lease), losses: allDataLost, waitingCatchUps: true, mutation: noNotes}},
		{"a copy leaves no note", quick, config{clients: clients(lease), losses: allDataLost, waitingCatchUps: true, mutation: copiesUnnoted}},
		{"pruning ignores plain notes", slow, config{clients: clients(growing), losses: dataKept, initialPlainNotes: true, mutation: pruneIgnoresPlainNotes}},
		{"a copied reader replaces the other readers", slow, config{clients: clients(reader, reader), losses: allDataLost, mutation: copiedReaderReplacesReaders}},
		{"a copied writer yields to readers", quick, config{clients: clients(lease, reader), losses: allDataLost, mutation: copiedWriterYieldsToReaders}},
		{"pruning one reader shortens all", slow, config{clients: clients(reader, reader), losses: allDataLost, mutation: pruneShortensKey}},
		{"an evicted value is not live", quick, config{size: 1, clients: clients(lease), losses: evicted, majorityRestarts: true, mutation: evictedValueNotLive}},
		{"an evicted reader is not live", quick, config{size: 1, clients: clients(reader), losses: evicted, majorityRestarts: true, mutation: evictedValueNotLive}},
		{"only a missing key counts as evicted", quick, config{size: 1, clients: clients(resumed), losses: anyEviction, majorityRestarts: true, mutation: onlyMissingKeyIsEvicted}},
		{"a failed Resume leaves a tombstone", slow, config{clients: clients(resumed), losses: dataKept, tombstones: 1, mutation: undoneResumeLeavesTombstone}},
		{"one tombstone of a ForceUnlock is enough", quick, config{clients: clients(lease), losses: dataKept, tombstones: 1, mutation: oneForcedTombstoneCounts}},
		{"a value without a tombstone is pruned early", quick, config{clients: clients(lease), losses: allDataLost, majorityRestarts: true, durableNode: true, mutation: earlyPruneWithoutTombstone}},
		{"a barrier is lifted while its values compete", slow, config{clients: clients(lease, lease), losses: allDataLost, liftsBarriers: true, mutation: barrierLiftedDuringConflict}},
	})
}

// Each case changes one rule, and the search must find a released value that stays on the nodes.
func TestMutationsLeaveOrphans(t *testing.T) {
	checkFleets(t, orphan, []fleetCase{
		{"no second reading", quick, config{clients: clients(lease), losses: allDataLost, releases: reachAll, mutation: noSecondReading}},
		{"a node keeps its own long locks", quick, config{clients: clients(lease), losses: dataKept, releases: reachAll, mutation: ownListIsSource}},
		{"any key makes an entry live", quick, config{clients: clients(lease, shortLock), losses: allDataLost, releases: leaveEntries, mutation: anyKeyMakesLive}},
		{"the only node copies what it no longer lists", quick, config{size: 1, clients: clients(lease), losses: dataKept, majorityRestarts: true, releases: reachAll, tombstones: 1, mutation: endedValuesAreCopied}},
		{"a copy ignores the tombstone on its node", quick, config{size: 2, clients: clients(lease), losses: dataKept, majorityRestarts: true, concurrentCatchUps: true, releases: reachAll, tombstones: 2, mutation: endedValuesAreCopied}},
		{"nodes that catch up together believe each other", quick, config{size: 2, clients: clients(lease), losses: dataKept, majorityRestarts: true, concurrentCatchUps: true, oneCatchUpPerNode: true, releases: forcedOnAll, tombstones: 2, mutation: agreeingSourcesAreBelieved}},
		{"tombstones are ignored", quick, config{clients: clients(lease), losses: dataKept, releases: missOne, tombstones: 1, mutation: tombstonesIgnored}},
		{"tombstones are read only before the copy", quick, config{clients: clients(lease), losses: dataKept, releases: missOne, tombstones: 1, mutation: tombstonesReadOnce}},
		{"tombstones are read only after the quarantine", quick, config{clients: clients(lease), losses: dataLostOrKept, rolling: true, durableNode: true, releases: reachAll, tombstones: 1, mutation: tombstonesReadAfterQuarantine}},
	})
}

// These cases end in a violation although every rule is followed. They record the known limitations of the design. An
// orphan is a value that stays on the nodes after its release. A tombstone records a release, and a note the TTL of a
// long lock.
func TestKnownLimitations(t *testing.T) {
	checkFleets(t, orphan, []fleetCase{
		{"a missed release without a tombstone spreads", quick, config{clients: clients(lease), losses: allDataLost, releases: missOne}},
		{"a missed release spreads if its only tombstone is lost", quick, config{clients: clients(lease), losses: allDataLost, releases: missOne, tombstones: 1}},
	})
	checkFleets(t, twoHolders, []fleetCase{
		{"all nodes that had the lock lose it", quick, config{clients: clients(lease), losses: allDataLost, majorityRestarts: true}},
		{"one node loses its last grants", quick, config{size: 1, clients: clients(lease), losses: lastGrantsLost, majorityRestarts: true}},
		{"one restarts, one is unreachable, the third has no note", quick, config{clients: clients(lease), losses: allDataLost, unreachableNodes: true}},
		{"a forced copy, after the node has lost its last grant", quick, config{clients: clients(lease), losses: lastGrantsLost, majorityRestarts: true, durableNode: true, forceBootstrap: true}},
		{"waiting only, one node loses everything", quick, config{size: 1, clients: clients(lease), losses: allDataLost, majorityRestarts: true, waitingOnly: true}},
		{"waiting only, one restarts, one is unreachable", quick, config{clients: clients(lease), losses: allDataLost, unreachableNodes: true, waitingOnly: true}},
	})
}
