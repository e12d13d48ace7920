package waiting

import "container/list"

// localQueue is an in-memory list of queue entries, sorted by compareArrival. Demoted calls have a list of their own,
// because every arriving call would otherwise have to be compared with all of them.
type localQueue struct{ ordinary, demoted list.List }

func (q *localQueue) listFor(entry *queueEntry) *list.List {
	if entry.call.isDemoted {
		return &q.demoted
	}
	return &q.ordinary
}

func (q *localQueue) length() int { return q.ordinary.Len() + q.demoted.Len() }

// entryIn returns the entry in a list element, or nil if the element is nil.
func entryIn(element *list.Element) *queueEntry {
	if element == nil {
		return nil
	}
	return element.Value.(*queueEntry)
}

// insert adds an entry at its sorted position. It checks the front and then searches from the back,
// because most entries either return to the front after an attempt or have just arrived.
func (q *localQueue) insert(entry *queueEntry) {
	entries := q.listFor(entry)
	if first := entryIn(entries.Front()); first == nil || entry.arrivedBefore(first) {
		entry.listElement = entries.PushFront(entry)
		return
	}
	predecessor := entries.Back()
	for entry.arrivedBefore(entryIn(predecessor)) {
		predecessor = predecessor.Prev()
	}
	entry.listElement = entries.InsertAfter(entry, predecessor)
}

// remove takes an entry out of the queue, and does nothing if the entry is not queued.
func (q *localQueue) remove(entry *queueEntry) {
	if entry.listElement != nil {
		q.listFor(entry).Remove(entry.listElement)
		entry.listElement = nil
	}
}

// first returns the earliest entry, or nil if the queue is empty.
func (q *localQueue) first() *queueEntry {
	if q.ordinary.Len() == 0 {
		return entryIn(q.demoted.Front())
	}
	return entryIn(q.ordinary.Front())
}

// all iterates over the entries from first to last. The loop body may remove the current entry.
func (q *localQueue) all(yield func(*queueEntry) bool) {
	for _, entries := range [...]*list.List{&q.ordinary, &q.demoted} {
		for element := entries.Front(); element != nil; {
			next := element.Next()
			if !yield(entryIn(element)) {
				return
			}
			element = next
		}
	}
}
