package longlocks

import (
	"cmp"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

var (
	lease        = behaviour{ttl: long}
	renewed      = behaviour{ttl: long, extensions: []uint8{long}}
	brief        = behaviour{ttl: short, extensions: []uint8{short}}
	growing      = behaviour{ttl: short, extensions: []uint8{short, long}}
	shortRenewed = behaviour{ttl: long, extensions: []uint8{short, long}}
	resumed      = behaviour{ttl: long, resumes: true}
	busy         = behaviour{ttl: long, extensions: []uint8{long}, resumes: true}
	older        = behaviour{ttl: short, extensions: []uint8{short, long}, older: true}

	handedOver        = behaviour{ttl: long, handedFor: short}
	handedOverByOlder = behaviour{ttl: long, handedFor: long}

	reader             = behaviour{ttl: long, reader: true}
	renewedReader      = behaviour{ttl: long, extensions: []uint8{long}, reader: true}
	shortRenewedReader = behaviour{ttl: long, extensions: []uint8{short, long}, reader: true}
	briefReader        = behaviour{ttl: short, extensions: []uint8{short}, reader: true}
	resumedReader      = behaviour{ttl: long, resumes: true, reader: true}
	downgraded         = behaviour{ttl: long, resumes: true, downgrades: true}

	emptied       = []loss{losesAll}
	kept          = []loss{losesNothing}
	emptiedOrKept = []loss{losesAll, losesNothing}
	lastGrants    = []loss{losesLastGrants}
	evicted       = []loss{evictsKey}
	anyEviction   = []loss{evictsKey, evictsRecord}
	snapshots     = []loss{loadsSnapshot}
	anyLoss       = []loss{losesAll, losesNothing, losesLastGrants, loadsSnapshot}
)

func of(clients ...behaviour) []behaviour { return clients }

type fleetCase struct {
	name string
	slow bool
	world
}

func checkFleets(t *testing.T, wantFault string, cases []fleetCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			model := &fleet{world: c.world}
			model.size = cmp.Or(c.size, 3)
			check(t, c.slow, model, wantFault, model.allGoals())
		})
	}
}

func TestWritersHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"a renewed lock, any loss", quick, world{clients: of(renewed), losses: anyLoss}},
		{"a short lock is extended for long", slow, world{clients: of(growing), losses: anyLoss}},
		{"short renewals, any loss", slow, world{clients: of(shortRenewed), losses: anyLoss}},
		{"short renewals while all restart with their data", slow, world{clients: of(shortRenewed), losses: kept, majorityRestarts: true}},
		{"short renewals on one node, with its data", quick, world{size: 1, clients: of(shortRenewed, lease), losses: kept, majorityRestarts: true}},
		{"a long and a short lock", slow, world{clients: of(renewed, brief), losses: anyLoss}},
		{"two long locks, any loss", slow, world{clients: of(lease, lease), losses: anyLoss}},
		{"a renewed lock and one that is extended", slow, world{clients: of(renewed, growing), losses: emptiedOrKept}},
		{"Resume, won or undone", slow, world{clients: of(resumed), losses: anyLoss}},
		{"two catch-ups at once", slow, world{clients: of(renewed), losses: emptiedOrKept, overlap: true}},
		{"five nodes", slow, world{size: 5, clients: of(renewed), losses: emptiedOrKept}},
		{"four nodes", slow, world{size: 4, clients: of(renewed), losses: emptiedOrKept}},
		{"all restart with their data", slow, world{clients: of(renewed), losses: kept, majorityRestarts: true}},
		{"all but one with the lock lose everything", slow, world{clients: of(lease), losses: emptied, majorityRestarts: true, durableNode: true}},
		{"one node, with its data", quick, world{size: 1, clients: of(busy, growing), losses: kept, majorityRestarts: true}},
		{"all lose everything, short locks", quick, world{clients: of(brief, brief), losses: emptied, majorityRestarts: true}},
		{"one restarts, one is silent, the third has a note", slow, world{clients: of(renewed), losses: emptiedOrKept, silentNodes: true, alwaysNoted: true}},
		{"an older client ends quarantines", slow, world{clients: of(renewed), losses: anyLoss, olderCatchUps: true}},
		{"an older client extends for long", slow, world{clients: of(older), losses: emptiedOrKept, olderCatchUps: true, alwaysNoted: true}},
		{"a lock is extended under a plain note", slow, world{clients: of(growing), losses: emptiedOrKept, plainlyNoted: true}},
		{"no ghost if the release reaches all that run", slow, world{clients: of(renewed, lease), losses: emptiedOrKept, releases: reachAll}},
		{"no ghost if the release leaves the entries", quick, world{clients: of(lease, brief), losses: emptied, releases: leaveEntries}},
		{"a forced copy is safe if the node has lost nothing", slow, world{clients: of(lease), losses: kept, majorityRestarts: true, forced: true}},
		{"waiting only", slow, world{clients: of(growing), losses: anyLoss, waitingOnly: true}},
		{"waiting only, one node loses its last grants", quick, world{size: 1, clients: of(renewed, growing), losses: lastGrants, majorityRestarts: true, waitingOnly: true}},
	})
}

func TestReadersHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"two long readers", slow, world{clients: of(renewedReader, reader), losses: emptiedOrKept}},
		{"a long and a short reader", slow, world{clients: of(reader, briefReader), losses: anyLoss}},
		{"a reader with short renewals, and a writer", slow, world{clients: of(shortRenewedReader, lease), losses: emptiedOrKept}},
		{"a reader and a writer", slow, world{clients: of(reader, lease), losses: anyLoss}},
		{"two readers and a writer", slow, world{clients: of(reader, briefReader, lease), losses: emptied}},
		{"a reader is resumed", slow, world{clients: of(resumedReader), losses: emptiedOrKept}},
		{"Downgrade", slow, world{clients: of(downgraded), losses: emptiedOrKept}},
		{"Downgrade, and a reader joins on one node", quick, world{size: 1, clients: of(downgraded, renewedReader, lease), losses: kept, majorityRestarts: true}},
		{"no ghost among readers", slow, world{clients: of(reader, reader), losses: emptiedOrKept, releases: reachAll}},
	})
}

func TestEvictionsHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"one node", quick, world{size: 1, clients: of(busy, growing), losses: anyEviction, majorityRestarts: true}},
		{"readers on one node", quick, world{size: 1, clients: of(renewedReader, briefReader, lease), losses: evicted, majorityRestarts: true}},
		{"all nodes", slow, world{clients: of(lease), losses: evicted, majorityRestarts: true}},
		{"one node after the other, among other losses", slow, world{clients: of(renewed), losses: []loss{evictsKey, losesAll}}},
	})
}

func TestHandOversHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"one node", quick, world{size: 1, clients: of(handedOver, lease), losses: kept, majorityRestarts: true, tombstones: 1}},
		{"one node, from an older client", quick, world{size: 1, clients: of(handedOverByOlder, lease), losses: kept, majorityRestarts: true, tombstones: 1}},
		{"no ghost if the waiter dies", quick, world{size: 1, clients: of(handedOver), losses: kept, majorityRestarts: true, releases: reachNone}},
		{"three nodes", slow, world{clients: of(handedOver), losses: emptied, tombstones: 1}},
	})
}

func TestTombstonesHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"two long locks", slow, world{clients: of(lease, lease), losses: emptied, tombstones: 1}},
		{"Resume, won or undone", slow, world{clients: of(resumed), losses: emptied, tombstones: 1}},
		{"Downgrade", slow, world{clients: of(downgraded), losses: emptied, tombstones: 1}},
		{"no ghost of a missed release, if nodes keep their data", quick, world{clients: of(lease), losses: kept, releases: missOne, tombstones: 1}},
		{"no ghost of a missed release that has left two tombstones", slow, world{clients: of(lease), losses: emptiedOrKept, releases: missOne, tombstones: 2}},
		{"no ghost on a node that is its own source", quick, world{size: 1, clients: of(lease), losses: kept, majorityRestarts: true, overlap: true, releases: forcedOnAll, tombstones: 1}},
		{"no ghost if nodes catch up together", quick, world{size: 2, clients: of(lease), losses: kept, majorityRestarts: true, overlap: true, releases: reachAll, tombstones: 2}},
		{"no ghost of a ForceUnlock if all nodes are sources", quick, world{size: 2, clients: of(lease), losses: kept, majorityRestarts: true, overlap: true, takesTurns: true, releases: forcedOnAll, tombstones: 2}},
		{"no ghost in a quick rolling restart", slow, world{clients: of(lease), losses: emptiedOrKept, rolling: true, durableNode: true, releases: reachAll, tombstones: 1}},
	})
}

func TestBarriersHold(t *testing.T) {
	checkFleets(t, holds, []fleetCase{
		{"two writers", slow, world{clients: of(renewed, lease), losses: snapshots, liftsBarriers: true}},
		{"a reader and a writer", slow, world{clients: of(reader, lease), losses: emptied, liftsBarriers: true}},
	})
}

func TestDraftReportsAFalseLoss(t *testing.T) {
	checkFleets(t, falseLoss, []fleetCase{
		{"a release lifts no barrier", quick, world{clients: of(lease, lease), losses: snapshots, liftsBarriers: true, draft: releaseLiftsNoBarrier}},
	})
}

func TestDraftsGiveTwoHolders(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	checkFleets(t, twoHolders, []fleetCase{
		{"nothing is copied", quick, world{clients: of(lease), losses: emptied, draft: noCopy}},
		{"one source is enough", quick, world{clients: of(lease), losses: emptied, draft: oneSource}},
		{"nodes in quarantine count as sources", quick, world{size: 5, clients: of(lease), losses: emptied, draft: sourcesInQuarantine}},
		{"the copy begins during the quarantine", quick, world{clients: of(lease), losses: emptied, draft: readingInQuarantine}},
		{"no limit on a round", quick, world{clients: of(lease), losses: emptied, draft: noRoundLimit}},
		{"renewals are not listed", quick, world{clients: of(renewed), losses: emptied, draft: renewalsUnlisted}},
		{"copies are not listed", quick, world{clients: of(lease), losses: emptied, draft: copiesUnlisted}},
		{"of two values the longer is copied", quick, world{clients: of(lease, lease), losses: emptied, draft: longerValueWins}},
		{"a copy replaces another value", quick, world{clients: of(lease, brief), losses: kept, draft: copyOverwrites}},
		{"what nobody lists is deleted at once", quick, world{clients: of(growing), losses: kept, draft: pruneDeletes}},
		{"pruning deletes what has had a short renewal", quick, world{clients: of(shortRenewed), losses: kept, draft: pruneDeletes}},
		{"long renewals count in quarantine", quick, world{clients: of(growing), losses: kept, draft: longRenewalsInQuarantine}},
		{"an acquire that finds its value changes nothing", quick, world{size: 4, clients: of(lease), losses: emptied, draft: repeatedAcquireChangesNothing}},
		{"Resume unlists the old value", quick, world{clients: of(resumed), losses: emptied, draft: resumeUnlists}},
		{"a value that Resume may restore is not live", quick, world{clients: of(resumed), losses: emptied, draft: replacedValueNotLive}},
		{"a value in a barrier is not live", slow, world{clients: of(lease, lease), losses: emptied, draft: barrierNotLive}},
		{"one release ends a barrier", quick, world{clients: of(lease, lease), losses: emptied, draft: releaseEndsBarrier}},
		{"where few vote, its own list is left out", quick, world{size: 1, clients: of(lease), losses: kept, majorityRestarts: true, draft: ownListLeftOut}},
		{"a node that votes takes a late copy", quick, world{clients: of(lease), losses: emptied, overlap: true, draft: copiesToVoters}},
		{"no note for older clients", quick, world{clients: of(lease), losses: emptied, olderCatchUps: true, draft: noNotes}},
		{"a copy leaves no note", quick, world{clients: of(lease), losses: emptied, olderCatchUps: true, draft: copiesUnnoted}},
		{"plain notes are taken for listed locks", quick, world{clients: of(older), losses: emptied, olderCatchUps: true, alwaysNoted: true, draft: oneKindOfNote}},
		{"pruning ignores plain notes", slow, world{clients: of(growing), losses: kept, plainlyNoted: true, draft: pruneIgnoresPlainNotes}},
		{"a copied reader replaces the other readers", slow, world{clients: of(reader, reader), losses: emptied, draft: copiedReaderReplacesReaders}},
		{"a copied writer yields to readers", quick, world{clients: of(lease, reader), losses: emptied, draft: copiedWriterYieldsToReaders}},
		{"pruning one reader shortens all", slow, world{clients: of(reader, reader), losses: emptied, draft: pruneShortensKey}},
		{"an evicted value is not live", quick, world{size: 1, clients: of(lease), losses: evicted, majorityRestarts: true, draft: evictedValueNotLive}},
		{"an evicted reader is not live", quick, world{size: 1, clients: of(reader), losses: evicted, majorityRestarts: true, draft: evictedValueNotLive}},
		{"only a missing key counts as evicted", quick, world{size: 1, clients: of(resumed), losses: anyEviction, majorityRestarts: true, draft: onlyMissingKeyIsEvicted}},
		{"a failed Resume leaves a tombstone", slow, world{clients: of(resumed), losses: kept, tombstones: 1, draft: undoneResumeLeavesTombstone}},
		{"one tombstone of a ForceUnlock is enough", quick, world{clients: of(lease), losses: kept, tombstones: 1, draft: oneForcedTombstoneCounts}},
		{"what has no tombstone is pruned early", quick, world{clients: of(lease), losses: emptied, majorityRestarts: true, durableNode: true, draft: earlyPruneWithoutTombstone}},
		{"a barrier is lifted while its values compete", slow, world{clients: of(lease, lease), losses: emptied, liftsBarriers: true, draft: barrierLiftedAmongRivals}},
	})
}

func TestDraftsLeaveGhosts(t *testing.T) {
	checkFleets(t, ghost, []fleetCase{
		{"no second reading", quick, world{clients: of(lease), losses: emptied, releases: reachAll, draft: noSecondReading}},
		{"a node keeps its own long locks", quick, world{clients: of(lease), losses: kept, releases: reachAll, draft: ownListIsSource}},
		{"any key makes an entry live", quick, world{clients: of(lease, brief), losses: emptied, releases: leaveEntries, draft: anyKeyMakesLive}},
		{"the only node copies what it no longer lists", quick, world{size: 1, clients: of(lease), losses: kept, majorityRestarts: true, releases: reachAll, tombstones: 1, draft: endedValuesAreCopied}},
		{"a copy ignores the tombstone on its node", quick, world{size: 2, clients: of(lease), losses: kept, majorityRestarts: true, overlap: true, releases: reachAll, tombstones: 2, draft: endedValuesAreCopied}},
		{"nodes that catch up together believe each other", quick, world{size: 2, clients: of(lease), losses: kept, majorityRestarts: true, overlap: true, takesTurns: true, releases: forcedOnAll, tombstones: 2, draft: agreeingSourcesAreBelieved}},
		{"tombstones are ignored", quick, world{clients: of(lease), losses: kept, releases: missOne, tombstones: 1, draft: tombstonesIgnored}},
		{"tombstones are read only before the copy", quick, world{clients: of(lease), losses: kept, releases: missOne, tombstones: 1, draft: tombstonesReadOnce}},
		{"tombstones are read only after the quarantine", quick, world{clients: of(lease), losses: emptiedOrKept, rolling: true, durableNode: true, releases: reachAll, tombstones: 1, draft: tombstonesReadAfterQuarantine}},
	})
}

func TestLimits(t *testing.T) {
	checkFleets(t, ghost, []fleetCase{
		{"a missed release of an older client spreads", quick, world{clients: of(lease), losses: emptied, releases: missOne}},
		{"a missed release spreads if its only tombstone is lost", quick, world{clients: of(lease), losses: emptied, releases: missOne, tombstones: 1}},
		{"an older client hands over to a waiter that dies", quick, world{size: 1, clients: of(handedOverByOlder), releases: reachNone}},
	})
	checkFleets(t, twoHolders, []fleetCase{
		{"all that had the lock lose it", quick, world{clients: of(lease), losses: emptied, majorityRestarts: true}},
		{"one node loses its last grants", quick, world{size: 1, clients: of(lease), losses: lastGrants, majorityRestarts: true}},
		{"one restarts, one is silent, the third has no note", quick, world{clients: of(lease), losses: emptied, silentNodes: true}},
		{"a forced copy, after the node has lost its last grant", quick, world{clients: of(lease), losses: lastGrants, majorityRestarts: true, durableNode: true, forced: true}},
		{"a client that ignores notes is left", quick, world{clients: of(lease), losses: emptied, catchUpsIgnoreNotes: true}},
		{"waiting only, one node loses everything", quick, world{size: 1, clients: of(lease), losses: emptied, majorityRestarts: true, waitingOnly: true}},
		{"waiting only, one restarts, one is silent", quick, world{clients: of(lease), losses: emptied, silentNodes: true, waitingOnly: true}},
	})
}
