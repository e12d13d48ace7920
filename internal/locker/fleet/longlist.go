package fleet

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxReadsPerEntry limits how many entries a client reads, relative to the length of the list at the first page. Renewed
// and new locks move to the end of the list, so a client on a slow link might otherwise never reach the end.
const maxReadsPerEntry = 4

var (
	errReadTooSlow   = errors.New("the node's list of locks changes faster than this client can read it")
	errSourceChanged = errors.New("the node lost data while its list of long locks was being read")
	errKeysForbidden = errors.New("to copy long locks, run a client with permission to read and write all lock keys")
)

// listPages reads the list that read selects from node i, page by page. An error ends the sequence.
func (a *Admin) listPages(i int, read protocol.ReadLongLocks) iter.Seq2[protocol.LongLockPage, error] {
	return func(yield func(protocol.LongLockPage, error) bool) {
		var previous protocol.LongLockPage
		var initialLength, entriesRead int
		for {
			read.Cursor = previous.Cursor
			read.MaxBytes = a.pageSizerFor(i, protocol.OpReadLongLocks).maxBytes()
			if entriesRead > initialLength {
				// The list is changing. If round trips are slow, only large pages can overtake the new entries.
				read.MaxBytes = protocol.LongLockPageBytes
			}
			page, err := a.readPage(i, read)
			entriesRead += len(page.Locks)
			switch {
			case err != nil:
			case previous.Cursor == "":
				initialLength = len(page.Locks) + page.Unread
			case page.Data != previous.Data:
				err = a.group.NodeError(i, errSourceChanged)
			case page.Unread > 0 && entriesRead >= maxReadsPerEntry*initialLength:
				err = a.group.NodeError(i, errReadTooSlow)
			}
			wantsMore := yield(page, err)
			if !wantsMore || err != nil || page.Cursor == "" {
				return
			}
			previous = page
		}
	}
}

// readPage reads one page from node i, and records how long that took.
func (a *Admin) readPage(i int, read protocol.ReadLongLocks) (protocol.LongLockPage, error) {
	began := time.Now()
	reply, err := a.askAboutLongLocks(i, read.Request())
	page := protocol.LongLockPageOf(&reply)
	bytes := pageBytes(page.Locks)
	if err != nil {
		bytes = read.MaxBytes
		// If the link is too slow, a full first page would fail on every other route too.
		a.beginsWithSmallPages.Store(true)
	}
	a.pageSizerFor(i, protocol.OpReadLongLocks).record(bytes, time.Since(began), err != nil)
	return page, err
}

// askAboutLongLocks sends a request to node i, and returns an error unless the node answers. The request gets the stall
// timeout, because one late page would otherwise cost the whole copy, and a single lock may be too large for the node
// timeout.
func (a *Admin) askAboutLongLocks(i int, req protocol.Request) (protocol.Reply, error) {
	req.StallTimeout = &protocol.StallTimeout{Limit: a.group.Settings.StallTimeout}
	reply := a.askNode(i, req)
	if reply.Vote != quorum.Unknown {
		return reply, nil
	}
	err := a.group.NodeError(i, reply.Err)
	if reply.Permanent && reply.Sent {
		return reply, fmt.Errorf("%w: %w", err, errKeysForbidden)
	}
	return reply, err
}

// askAboutEach sends the nodes one request of an operation for each lock, a page at a time. It returns the replies once
// all have come or failed. skip is nil, or has the [broadcast.Delivery.KnownVotes] of the nodes that are not asked.
func (a *Admin) askAboutEach(
	locks []protocol.LongLock, op protocol.Op, skip []quorum.Vote, requestFor func(protocol.Entry) protocol.Request,
) []broadcast.Tally {
	var tallies []broadcast.Tally
	for page := range a.pageSizerFor(allNodes, op).pages(locks, a.group.Size()) {
		var gathers []*broadcast.Broadcast
		for _, lock := range page {
			gather := a.group.NewGather(requestFor(lock.Entry))
			gather.SendWith(broadcast.Delivery{KnownVotes: skip})
			gathers = append(gathers, gather)
		}
		for _, gather := range gathers {
			<-gather.Complete()
			tallies = append(tallies, gather.Tally())
		}
	}
	return tallies
}
