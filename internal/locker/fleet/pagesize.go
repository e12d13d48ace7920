package fleet

// This file fits the pages of a copy to the speed of the link (R19).

import (
	"iter"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// firstPageBytes takes about half of the default node timeout at 1.5 Mbit/s.
	firstPageBytes = 16 << 10

	// minPageBytes keeps a delay that smaller pages cannot avoid from reducing each page to one lock.
	minPageBytes = 2 << 10

	// maxPageGrowth limits how much larger a page may be than the last one, because a link may allow a short burst.
	maxPageGrowth = 4

	// allNodes takes the place of a node's index if a page goes to several nodes.
	allNodes = -1
)

// pageSizer chooses the size of pages so that each is answered within the node timeout. A copy then takes as long as the
// link requires, and each reply shows that the node is healthy.
//
// A longer timeout alone would not do. Lock requests share the connection, and would time out behind a large page.
// Counting the bytes that arrive would not do either, because most client libraries hide their sockets.
//
// A pageSizer is safe for concurrent use.
type pageSizer struct {
	nodeTimeout time.Duration

	mu sync.Mutex
	// limit is the number of bytes at which a page is full.
	limit int
	// latency estimates how long an empty page would take. It is the time of the fastest page so far.
	latency time.Duration
}

func newPageSizer(nodeTimeout time.Duration) *pageSizer {
	return &pageSizer{nodeTimeout: nodeTimeout, limit: firstPageBytes, latency: nodeTimeout}
}

// pageRoute identifies pages that have a similar speed. It includes the operation, because a link may be faster in one
// direction than in the other.
type pageRoute struct {
	node int
	op   protocol.Op
}

// pageSizerFor returns the pageSizer for one operation on node i. It outlasts a copy, so that an attempt that has timed
// out is followed by one with smaller pages.
func (a *Admin) pageSizerFor(i int, op protocol.Op) *pageSizer {
	initial := newPageSizer(a.group.Settings.NodeTimeout)
	if !a.beginsWithSmallPages.Load() {
		// A client that has missed the quarantine may be a scheduled job, which would exit before small pages have grown.
		initial.limit = protocol.LongLockPageBytes
	}
	sizer, _ := a.pageSizerByRoute.LoadOrStore(pageRoute{node: i, op: op}, initial)
	return sizer.(*pageSizer)
}

// maxBytes returns the number of bytes at which the next page is full.
func (s *pageSizer) maxBytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limit
}

// record adjusts the limit, given the size of a page and the time until its reply or failure.
func (s *pageSizer) record(bytes int, took time.Duration, hasFailed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// If even the smallest pages are slow, the latency has risen.
	if !hasFailed && (took < s.latency || s.limit == minPageBytes) {
		s.latency = min(took, s.nodeTimeout)
	}
	// The target is halfway between the latency and the node timeout.
	wanted := (s.latency + s.nodeTimeout) / 2
	// The estimate assumes that the whole time grows with the size. The latency does not, so the estimate is cautious.
	factor := min(float64(wanted)/float64(max(took, 1)), maxPageGrowth)
	fitting := int(factor * float64(bytes))
	hasTimedOut := hasFailed && took >= wanted
	// A page may also wait one round trip for earlier requests. Smaller pages would not avoid that wait.
	wasTooLarge := bytes > minPageBytes && took >= s.nodeTimeout+s.latency
	switch {
	case hasTimedOut || wasTooLarge:
		s.limit = max(min(s.limit, fitting)/2, minPageBytes)
	case !hasFailed:
		s.limit = min(max(s.limit, fitting), protocol.LongLockPageBytes)
	}
}

// pages divides locks into pages, and times the body of the caller's loop. That body must make one round trip, in which
// it sends the page to nodeCount nodes. Leaving the loop counts as a failure.
func (s *pageSizer) pages(locks []protocol.LongLock, nodeCount int) iter.Seq[[]protocol.LongLock] {
	return func(yield func([]protocol.LongLock) bool) {
		for rest := locks; len(rest) > 0; {
			page := protocol.FirstPage(rest, s.maxBytes()/nodeCount)
			began := time.Now()
			succeeded := yield(page)
			s.record(nodeCount*pageBytes(page), time.Since(began), !succeeded)
			if !succeeded {
				return
			}
			rest = rest[len(page):]
		}
	}
}

func pageBytes(page []protocol.LongLock) (bytes int) {
	for _, lock := range page {
		bytes += len(lock.Key) + len(lock.Value)
	}
	return bytes
}
