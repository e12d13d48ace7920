package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// maxWaitForOtherSentinels limits the delay that a silent Sentinel causes for a connection.
	maxWaitForOtherSentinels = 50 * time.Millisecond
	// maxReportAge is how long the last report of a Sentinel stands in for its next one. It exceeds the pause between
	// two connections of a node that does not find a master which votes.
	maxReportAge = 5 * time.Second
	// pauseAfterSentinelFault is how long an unlisted Sentinel is left alone after a failed question, if it is not needed.
	pauseAfterSentinelFault = 10 * time.Second
)

var errSentinelCutOff = errors.New("a Sentinel has lost contact with all other Sentinels and with two replicas, " +
	"which may now have a different master (if the unreachable servers were permanently removed, " +
	"run SENTINEL RESET '*' on that Sentinel)")

// masterFinder finds the master of one group by asking all its Sentinels. Any single Sentinel may have missed a
// failover, so a client that kept the first to answer, as go-redis does, could stay with a replaced master forever.
//
// The Sentinels are the listed ones, which are in the address, and the unlisted ones, which a listed one has last
// named. A report does not count if its Sentinel is cut off, or is unlisted and not known to belong to the group. Among
// those that count, the highest config epoch wins, as it does among the Sentinels themselves.
//
// A node may look its master up twice a second for hours. So the connections stay open, and each Sentinel has at most
// one question under way, which all look-ups share. A question outlasts a look-up that does not wait for it, and its
// report serves the next one. A far Sentinel is thus heard although a near one always answers first.
type masterFinder struct {
	dialer *dialer
	// waitForOthers is how long a look-up waits for further reports once it has one that counts.
	waitForOthers time.Duration
	// untilClosed is the context of all questions, and signalClosed ends it.
	untilClosed  context.Context
	signalClosed context.CancelFunc
	questions    sync.WaitGroup

	// mu guards sentinels, and all fields of each but conn.
	mu sync.Mutex
	// sentinels has each Sentinel by its host and port.
	sentinels map[string]*sentinel
}

// sentinel is what a masterFinder knows about one address.
type sentinel struct {
	isListed bool
	// conn belongs to the question that is under way, if there is one.
	conn sentinelConn
	// waiters has a channel for each look-up that has joined that question. It is empty between questions.
	waiters []chan<- *sentinel
	// report is the last one that the Sentinel gave, or nil.
	report     *sentinelReport
	reportedAt time.Time
	// err is the error of the last question, and failedAt when that has come.
	err      error
	failedAt time.Time
}

// newMasterFinder returns a finder for the address of a dialer. It does not connect yet.
func newMasterFinder(d *dialer) *masterFinder {
	f := &masterFinder{dialer: d, sentinels: make(map[string]*sentinel)}
	f.waitForOthers = min(maxWaitForOtherSentinels, d.options.ReadTimeout/4)
	f.untilClosed, f.signalClosed = context.WithCancel(context.Background())
	for _, addr := range d.address.endpoints {
		f.sentinels[addr] = &sentinel{isListed: true, conn: sentinelConn{dialer: d, addr: addr}}
	}
	return f
}

// find returns the host and port of the master. If no report counts, the error joins those of the Sentinels.
func (f *masterFinder) find(ctx context.Context) (string, error) {
	answered, askedCount := f.askAll()
	if askedCount == 0 {
		return "", redis.ErrClosed
	}
	var faults []error
	var waitEnded <-chan time.Time // It is nil until a report counts.
	for range askedCount {
		select {
		case s := <-answered:
			if err := f.check(s); err != nil {
				faults = append(faults, err)
			} else if waitEnded == nil {
				waitEnded = time.After(f.waitForOthers)
			}
		case <-waitEnded:
			return f.chooseMaster(faults)
		case <-ctx.Done():
			return "", errors.Join(append(faults, ctx.Err())...)
		}
	}
	return f.chooseMaster(faults)
}

// askAll starts a question to each Sentinel that has none under way, and is not spared. The channel delivers each
// Sentinel when its question has ended. askedCount is 0 after Close.
func (f *masterFinder) askAll() (answered <-chan *sentinel, askedCount int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.untilClosed.Err() != nil {
		return nil, 0
	}
	f.updateUnlistedLocked()
	waiter := make(chan *sentinel, len(f.sentinels))
	for _, s := range f.sentinels {
		if f.isSparedLocked(s) {
			continue
		}
		if len(s.waiters) == 0 {
			f.questions.Go(func() { f.ask(s) })
		}
		s.waiters = append(s.waiters, waiter)
		askedCount++
	}
	return waiter, askedCount
}

// isSparedLocked reports whether an unlisted Sentinel has failed lately, while the last report of a listed one counts.
// Sentinels keep reporting peers that are gone, or whose certificates do not name their IP addresses. Asking those at
// each look-up would cost two TLS handshakes a second for each client.
func (f *masterFinder) isSparedLocked(s *sentinel) bool {
	hasFailedLately := s.err != nil && time.Since(s.failedAt) < pauseAfterSentinelFault
	counts := func(listed *sentinel) bool { return f.checkLocked(listed) == nil }
	return !s.isListed && hasFailedLately && slices.ContainsFunc(f.listedLocked(), counts)
}

// ask puts one question to a Sentinel, and tells the look-ups that wait for it.
func (f *masterFinder) ask(s *sentinel) {
	report, err := s.conn.ask(f.untilClosed)
	f.mu.Lock()
	defer f.mu.Unlock()
	s.err = err
	if err == nil {
		s.report = report
		s.reportedAt = time.Now()
	} else {
		s.failedAt = time.Now()
	}
	for _, waiter := range s.waiters {
		waiter <- s
	}
	s.waiters = nil
}

// listedLocked returns the listed Sentinels that have ever given a report.
func (f *masterFinder) listedLocked() []*sentinel {
	var listed []*sentinel
	for _, addr := range f.dialer.address.endpoints {
		if s := f.sentinels[addr]; s.report != nil {
			listed = append(listed, s)
		}
	}
	return listed
}

// updateUnlistedLocked adds the Sentinels that the listed ones have last named, and drops all others. Unlisted ones
// name nobody: if the listed names come to lead to a new group, the old group must not keep itself in the list.
func (f *masterFinder) updateUnlistedLocked() {
	named := make(map[string]string)
	answeringIDs := make(map[string]bool)
	for _, s := range f.listedLocked() {
		maps.Copy(named, s.report.peers)
		if s.err == nil {
			answeringIDs[s.report.id] = true
		}
	}
	// A Sentinel that is listed by its host name need not be asked at its IP address too.
	maps.DeleteFunc(named, func(_, id string) bool { return answeringIDs[id] })

	for addr := range named {
		if f.sentinels[addr] == nil {
			f.sentinels[addr] = &sentinel{conn: sentinelConn{dialer: f.dialer, addr: addr}}
		}
	}
	for addr, s := range f.sentinels {
		if _, isNamed := named[addr]; !isNamed && !s.isListed && len(s.waiters) == 0 {
			s.conn.close()
			delete(f.sentinels, addr)
		}
	}
}

// check returns nil if the last question to a Sentinel has given a report that counts, and otherwise the reason.
func (f *masterFinder) check(s *sentinel) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.checkLocked(s)
}

func (f *masterFinder) checkLocked(s *sentinel) error {
	switch {
	case s.err != nil:
		return s.err
	case !s.isListed && !f.belongsToGroupLocked(s.report):
		return fmt.Errorf("%s is no longer a known Sentinel of this deployment", s.conn.addr)
	case s.report.isCutOff:
		return errSentinelCutOff
	}
	return nil
}

// belongsToGroupLocked reports whether a listed Sentinel knows the one that gave this report. The address proves
// nothing: it may have gone to a Sentinel of another group with the same name and password, whose master would grant
// the same locks. A Sentinel that refuses to tell its ID has to name a peer that is known.
func (f *masterFinder) belongsToGroupLocked(report *sentinelReport) bool {
	var knownIDs []string
	for _, s := range f.listedLocked() {
		knownIDs = append(knownIDs, s.report.id)
		knownIDs = slices.AppendSeq(knownIDs, maps.Values(s.report.peers))
	}
	isKnown := func(id string) bool { return id != "" && slices.Contains(knownIDs, id) }
	if report.id != "" {
		return isKnown(report.id)
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(report.peers)), isKnown)
}

// chooseMaster returns the master of the highest config epoch among the recent reports that count. Epochs are equal
// if the Sentinels hide them, or were set up anew. Then most Sentinels decide, and after that the latest report.
func (f *masterFinder) chooseMaster(faults []error) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var counted []*sentinel
	votes := make(map[string]int)
	for _, s := range f.sentinels {
		if s.report != nil && time.Since(s.reportedAt) < maxReportAge && f.checkLocked(s) == nil {
			counted = append(counted, s)
			votes[s.report.master]++
		}
	}
	if len(counted) == 0 {
		// There is no fault to report if a later question has voided the report for which this look-up waited.
		return "", cmp.Or(errors.Join(faults...), errors.New("the set of Sentinels changed during the lookup"))
	}
	best := slices.MaxFunc(counted, func(a, b *sentinel) int {
		return cmp.Or(
			cmp.Compare(a.report.configEpoch, b.report.configEpoch),
			cmp.Compare(votes[a.report.master], votes[b.report.master]),
			a.reportedAt.Compare(b.reportedAt))
	})
	return best.report.master, nil
}

// Close ends the questions that are under way, waits for them, and closes all connections.
func (f *masterFinder) Close() {
	f.mu.Lock()
	f.signalClosed()
	f.mu.Unlock()
	f.questions.Wait()

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sentinels {
		s.conn.close()
	}
}
