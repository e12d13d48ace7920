package sim

import (
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
)

// excusePrunedCopies exempts a Locker from the check for leftover keys on a master if this batch has pruned one of the
// Locker's values there. That happens when another client has copied a lock just as it was released. Such a copy is
// left to expire (R19).
func (b *batch) excusePrunedCopies() {
	source, hash := wire.ScriptOf(protocol.OpCopyLongLocks)
	for _, words := range b.commands {
		if len(words) < 2 || words[1] != hash && words[1] != source {
			continue
		}
		command, _ := node.ParseCommand(words)
		for _, lock := range protocol.CopyLongLocksOf(&command.Requests[0]).Locks {
			if lock.Left == 0 {
				b.excuseHolder(lock.Value)
			}
		}
	}
}

func (b *batch) excuseHolder(value string) {
	for _, l := range b.network.links {
		if l.master == b.conn.master && l.lockerID != "" && strings.HasPrefix(value, l.lockerID) {
			l.mayLeaveKeys = true
		}
	}
}
