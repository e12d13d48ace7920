package sim

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// A request can reach a node after its rollback, because the simulated network delivers it even if its connection was
// reset, as a proxy does. An open Locker repeats the rollback, but Close stops the repetitions at a time that the audit
// does not know. So the audit tolerates the key of a request that a rollback has overtaken, if it arrives once Close has
// begun.

// valueOnNode identifies a value on the node with the given number.
type valueOnNode struct {
	value string
	node  int
}

// recordLateRequests passes the requests that the batch has executed to the ledger of its Locker.
func (b *batch) recordLateRequests() {
	if !b.network.plan.Leases {
		return
	}
	for _, words := range b.commands {
		command, _ := wire.ParseCommand(words)
		for _, req := range command.Requests {
			b.ledger.recordExecution(b.conn.master.number, req, b.sentAt)
		}
	}
}

// recordExecution records that a node has executed a request that the Locker sent at the given time.
func (l *ledger) recordExecution(node int, req protocol.Request, sentAt int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, value := range valuesOf(req) {
		stored := valueOnNode{value, node}
		if req.Op == protocol.OpRelease {
			l.releaseSentAt[stored] = max(l.releaseSentAt[stored], sentAt)
			delete(l.setLate, stored)
		} else if protocol.MaySetKey(&req) && l.isClosing && sentAt < l.releaseSentAt[stored] {
			l.setLate[stored] = true
		}
	}
}

// valuesOf returns the value of each lock in a request.
func valuesOf(req protocol.Request) []string {
	values := []string{req.Value}
	for _, entry := range req.All {
		values = append(values, entry.Value)
	}
	return values
}

func (l *ledger) recordStartOfClose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosing = true
}

// withoutLateRequests returns those of the nodes on which no late request explains a value. A value that a caller has
// received is never excused, because a released lease must not reappear.
func (l *ledger) withoutLateRequests(value string, nodes []int) []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.returned[value] != neverReturned {
		return nodes
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(node int) bool { return l.setLate[valueOnNode{value, node}] })
}
