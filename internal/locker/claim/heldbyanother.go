package claim

import (
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// This file explains why a lock is unavailable. One cause is a data key: a key that never expires. This library sets an
// expiry on every lock, so such a key usually means that the application has used the key of its data as a lock name.
// Its value must not appear in errors or in the log.

// maxDataKeyWarnings limits the log and the memory, because an application may make the same mistake for each of its
// records.
const maxDataKeyWarnings = 100

// noExpiry is the result of PTTL for a key that never expires.
const noExpiry = -time.Millisecond

// ErrDataKey is the reason that an ErrHeld and the log give for a data key.
var ErrDataKey = errors.New("the key has no expiry and was not written by this library, " +
	"so it may be application data: choose another lock name, or use WithKeyPrefix (--prefix) on all clients")

// errPlainHeld is shared to save an allocation in the usual failure of TryLock.
var errPlainHeld = errs.Detail(errs.ErrHeld)

// HeldError returns the ErrHeld for the replies to an acquire request or a poll. For a set, it names the locks that the
// nodes have reported as taken.
func (r *Registry) HeldError(t broadcast.Tally) error {
	reasons := t.NodeErrors()
	if blockingDataKey(t) != nil {
		reasons = slices.Insert(reasons, 0, ErrDataKey)
	}
	err := errPlainHeld
	if len(reasons) > 0 {
		err = errs.Detail(errs.ErrHeld, reasons...)
	}
	if names := r.takenNames(t); len(names) > 0 {
		return errs.Named(err, errs.Lock, names[0], names[1:]...)
	}
	return err
}

// takenNames returns the sorted names that the replies about a set report as taken. The replies about a single lock
// name no key. Slots are left out, because the caller knows only the name of their semaphore.
func (r *Registry) takenNames(t broadcast.Tally) []string {
	var names []string
	for i := range t.Replies {
		reply := &t.Replies[i]
		_, _, isSlot := keyspace.ParseSlot(reply.Key)
		if reply.Vote == quorum.Refused && reply.Key != "" && !isSlot {
			names = append(names, r.group.Settings.Keys.Name(reply.Key))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ShowsDataKey reports whether the reply to an acquire request or to the poll of a lock has found a data key.
func ShowsDataKey(reply *protocol.Reply) bool {
	if reply.Holder == "" {
		// The value may be the empty string. A poll reports no expiry for a free lock too.
		return reply.Left == noExpiry && len(reply.Free) == 0
	}
	return reply.Left < 0
}

// blockingDataKey returns a reply that shows a data key. It returns nil if a majority of the nodes is usable, because
// the lock can then be acquired once its holder releases it. A node is usable if it has no data key and no error.
func blockingDataKey(t broadcast.Tally) *protocol.Reply {
	var found *protocol.Reply
	usableNodes := 0
	for i := range t.Replies {
		switch reply := &t.Replies[i]; {
		case ShowsDataKey(reply):
			found = reply
		case reply.Err == nil || reply.Err == nodeerror.ErrWithdrawn:
			usableNodes++
		}
	}
	if usableNodes >= quorum.Majority(len(t.Replies)) {
		return nil
	}
	return found
}

// WarnOfDataKey logs a warning if a data key blocks the request for key, once for each key.
func (r *Registry) WarnOfDataKey(t broadcast.Tally, key string) {
	reply := blockingDataKey(t)
	if reply == nil {
		return
	}
	if reply.Key != "" {
		key = reply.Key // The request was for a set.
	}
	if isNew := r.warnedDataKeys.add(key); isNew {
		name := r.group.Settings.Keys.Name(key)
		r.group.Settings.Events.Logger.Warn("redlock: lock is blocked", "name", name, "error", ErrDataKey)
	}
}

// keySet holds up to maxDataKeyWarnings keys. It stores hashes, because a key may have 64 KiB.
type keySet struct {
	mu     sync.Mutex
	hashes []uint64
}

var keySetSeed = maphash.MakeSeed()

// add adds key, and reports false if the set has it already or is full.
func (s *keySet) add(key string) bool {
	hash := maphash.String(keySetSeed, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.hashes) == maxDataKeyWarnings || slices.Contains(s.hashes, hash) {
		return false
	}
	s.hashes = append(s.hashes, hash)
	return true
}
