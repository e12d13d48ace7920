package fleet

import (
	"errors"
	"fmt"
	"iter"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

var (
	errSourceChanged = errors.New("the node lost data while its list of long locks was being read")
	errKeysForbidden = errors.New("to copy long locks, run a client with permission to read and write all lock keys")
)

// listPages reads the list that read selects from node i, page by page. An error ends the sequence.
func (a *Admin) listPages(i int, read protocol.ReadLongLocks) iter.Seq2[protocol.LongLockPage, error] {
	return func(yield func(protocol.LongLockPage, error) bool) {
		var previous protocol.LongLockPage
		for {
			read.Cursor = previous.Cursor
			reply, err := a.askAboutLongLocks(i, read.Request())
			page := protocol.LongLockPageOf(&reply)
			if err == nil && previous.Cursor != "" && page.Data != previous.Data {
				err = a.group.NodeError(i, errSourceChanged)
			}
			wantsMore := yield(page, err)
			if !wantsMore || err != nil || page.Cursor == "" {
				return
			}
			previous = page
		}
	}
}

// askAboutLongLocks sends a request to node i, and returns an error unless the node answers.
func (a *Admin) askAboutLongLocks(i int, req node.Request) (node.Reply, error) {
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
