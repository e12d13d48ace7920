package sim

import (
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/wire"
	"github.com/quorumlock/redlock/node"
)

// excusePrunedCopies spares a Locker the check for leftovers on a master where this batch has pruned one of its
// values. Another client has copied that lock just as it was released, and such a copy is left to expire (R19).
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
	for _, l := range b.n.links {
		if l.m == b.conn.m && l.locker != "" && strings.HasPrefix(value, l.locker) {
			l.ill = true
		}
	}
}
