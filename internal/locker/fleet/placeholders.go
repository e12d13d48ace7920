package fleet

// This file copies the placeholders of long MinHolds to a node that may have lost them (R11). Nobody holds a
// placeholder, so mutual exclusion does not depend on the copy. It therefore takes whatever the responding nodes have,
// and runs alongside the catch-up, which continues whether or not the copy succeeds.

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// turnRequestsPerNodeTimeout is how often a copy asks for its turn before it gives up.
const turnRequestsPerNodeTimeout = 8

// placeholderCopy is one attempt to copy placeholders to a node, the target.
type placeholderCopy struct {
	admin  *Admin
	target int

	// request has the fields that all requests to the target share.
	request protocol.CopyPlaceholders

	// copied has the placeholders that were sent to the target, because most are on several sources.
	copied map[protocol.Entry]bool
}

// placeholderCopyRecord is what an Admin remembers of its latest copy to a node.
type placeholderCopyRecord struct {
	began           time.Time
	afterQuarantine bool

	// done is closed when the copy has ended. failed may be read after that.
	done   chan struct{}
	failed bool
}

// offerPlaceholders starts a copy to node i if any node lists placeholders.
//
// Each client copies twice, because applications that share the nodes may each have access only to their own keys. The
// copy during the quarantine has time for many placeholders. The copy after it adds those that were listed late, or whose
// keys were still taken. It gets a lead of one node timeout over the vote, in case no client ran during the quarantine.
func (a *Admin) offerPlaceholders(i int, plan catchUpPlan) {
	if !plan.hasPlaceholders {
		return
	}
	quarantineIsOver := plan.survey.State == protocol.StateValid
	record := a.startPlaceholderCopy(i, plan.answering, quarantineIsOver)
	if quarantineIsOver {
		lead := time.Until(record.began.Add(a.group.Settings.NodeTimeout))
		_ = a.group.AwaitUntil(context.Background(), record.done, time.After(lead))
	}
}

// startPlaceholderCopy starts a copy to node i in the background, unless the latest makes it unnecessary. It returns the
// record of the copy that applies.
func (a *Admin) startPlaceholderCopy(i int, sources []int, afterQuarantine bool) *placeholderCopyRecord {
	a.catchUpMu.Lock()
	defer a.catchUpMu.Unlock()
	shortestQuarantine := max(a.group.MaxTTL(), a.group.Settings.MinQuarantine)
	if latest := a.placeholderCopyByNode[i]; latest != nil && latest.suffices(afterQuarantine, shortestQuarantine) {
		return latest
	}
	record := &placeholderCopyRecord{began: time.Now(), afterQuarantine: afterQuarantine, done: make(chan struct{})}
	a.placeholderCopyByNode[i] = record
	a.placeholderCopies.Go(func() {
		record.failed = a.copyPlaceholders(i, sources) != nil
		close(record.done)
	})
	return record
}

// suffices reports whether a copy is still running, or has succeeded in the same phase of the same quarantine. A
// record that is older than a quarantine may be about data that the node has lost since.
func (r *placeholderCopyRecord) suffices(afterQuarantine bool, shortestQuarantine time.Duration) bool {
	select {
	case <-r.done:
		return !r.failed && r.afterQuarantine == afterQuarantine && time.Since(r.began) < shortestQuarantine
	default:
		return true
	}
}

// copyPlaceholders copies the placeholders of the sources to the target. The target should be a source too, because it
// may list placeholders that it has evicted, or whose ForceUnlock it has missed.
func (a *Admin) copyPlaceholders(target int, sources []int) error {
	c := &placeholderCopy{
		admin:   a,
		target:  target,
		request: protocol.CopyPlaceholders{Copier: rand.Text(), Turn: a.copyTurn()},
		copied:  make(map[protocol.Entry]bool),
	}
	if err := c.awaitTurn(); err != nil {
		return err
	}
	defer c.endTurn()
	var failures []error
	for _, source := range sources {
		failures = append(failures, c.copyFrom(source))
	}
	return errors.Join(failures...)
}

// awaitTurn takes the turn at the target. It retries for a node timeout, since the client that has the turn may lack
// permissions that this one has.
func (c *placeholderCopy) awaitTurn() error {
	pause := c.admin.group.Settings.NodeTimeout / turnRequestsPerNodeTimeout
	for range turnRequestsPerNodeTimeout {
		if err := c.write(nil); err != errCopyRefused {
			return err
		}
		if err := c.admin.group.Sleep(context.Background(), pause); err != nil {
			return err
		}
	}
	return errCopyRefused
}

func (c *placeholderCopy) endTurn() {
	req := c.request
	req.Turn = 0
	c.admin.askNode(c.target, req.Request())
}

// copyFrom copies page by page, so that the work is not wasted if the client exits.
func (c *placeholderCopy) copyFrom(source int) error {
	for page, err := range c.admin.listPages(source, protocol.ReadLongLocks{Placeholders: true}) {
		if err != nil {
			return err
		}
		var placeholders []protocol.LongLock
		var entries []protocol.Entry
		for _, placeholder := range page.Locks {
			if placeholder.Left > 0 && !c.copied[placeholder.Entry] {
				c.copied[placeholder.Entry] = true
				placeholders = append(placeholders, placeholder)
				entries = append(entries, placeholder.Entry)
			}
		}
		if err := c.write(placeholders); err != nil {
			return err
		}
		// The tombstones are read after the write, so that they also show a ForceUnlock that has overtaken it.
		c.admin.releaseEnded(entries)
	}
	return nil
}

// write sends placeholders to the target. It sends at least one request, which takes or renews the turn.
func (c *placeholderCopy) write(placeholders []protocol.LongLock) error {
	for {
		count := countForPage(placeholders)
		req := c.request
		req.Placeholders = placeholders[:count]
		reply, err := c.admin.askAboutLongLocks(c.target, req.Request())
		if err != nil {
			return err
		}
		if reply.Vote != quorum.Granted {
			return errCopyRefused
		}
		placeholders = placeholders[count:]
		if len(placeholders) == 0 {
			return nil
		}
	}
}
