package longlocks

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/test/fleetmodel"
)

// This file contains the paging model. One client reads the list of one source node while entries are renewed, released
// and added, and while the source restarts. The client must find every lock that was held from the first page to the
// last. Any other lock was either released, or granted without the restarted node.

const entryMissed = "a held lock was not read"

const (
	entries  = 3
	maxScore = 3
)

// A pagingMutation changes one rule of the paging model.
type pagingMutation uint8

const (
	pagesByOffset pagingMutation = iota + 1
	cursorIsScore
	pagesDescend
	renewalsLowerScores
	endsWithoutLiveEntry
	epochUnchecked
)

type entry struct {
	// score is the expiry, or 0 if the entry is not in the list.
	score uint8

	// stale is true if the key no longer holds the value.
	stale bool

	// needed is true if the lock has been held since the reading began.
	needed, found bool
}

type reading struct {
	begun, ended bool

	// cursor is the rank of the last entry that was read, or in one mutation the number of entries.
	cursor uint8

	// inQuarantine and epochChanged are about the source.
	inQuarantine, epochChanged bool
}

type pagingState struct {
	list [entries]entry
	reading
}

type paging struct {
	pageSize int
	mutation pagingMutation
	stepper[pagingState]
}

func (m *paging) Initial() pagingState { return pagingState{} }

func (m *paging) ID(s *pagingState) uint64 {
	// Entries are not interchangeable, because their order breaks ties.
	return fleetmodel.Hash(s.reading, [][entries]entry{s.list})
}

func (m *paging) Describe(step fleetmodel.Step, s *pagingState) string {
	return fmt.Sprintf("%s (cursor %d)", describe(step, s.list[:], (*entry).String), s.cursor)
}

func (e *entry) String() string { return fmt.Sprintf("score %d", e.score) }

func (m *paging) Violation(s *pagingState) string {
	if s.ended && count(s.list[:], func(e *entry) bool { return e.needed && !e.found }) > 0 {
		return entryMissed
	}
	return noViolation
}

// Goals has one bit, for a finished reading of a full list.
func (m *paging) Goals(s *pagingState) uint {
	if s.ended && count(s.list[:], func(e *entry) bool { return e.needed }) == entries {
		return 1
	}
	return 0
}

func (m *paging) Steps(from *pagingState, visit func(fleetmodel.Step, *pagingState)) {
	m.begin(from, visit)
	if from.ended {
		return
	}
	for i := range from.list {
		m.entrySteps(i)
	}
	m.restartSteps()
	sourceChanged := from.inQuarantine || from.epochChanged && m.mutation != epochUnchecked
	if !sourceChanged {
		m.step("a page is read", none, none, m.readPage)
	}
}

func (m *paging) entrySteps(i int) {
	e := m.from.list[i]
	for score := uint8(1); score <= maxScore; score++ {
		// A needed entry is missing only after a restart, and comes back as a copy with any score.
		if !e.stale && (score > e.score || m.mutation == renewalsLowerScores) {
			m.step("is added or renewed", none, i, func(s *pagingState) { s.list[i].score = score })
		}
	}
	m.step("is released", none, i, func(s *pagingState) { s.list[i] = entry{} })
	if e.score > 0 {
		m.step("is released, but stays listed", none, i, func(s *pagingState) {
			s.list[i] = entry{score: e.score, stale: true}
		})
	}
}

// restartSteps empties the source, and lets it vote again once it has its copy of the held locks.
func (m *paging) restartSteps() {
	m.step("the source restarts empty", none, none, func(s *pagingState) {
		s.inQuarantine = true
		s.epochChanged = s.begun
		for i := range s.list {
			s.list[i].score = 0
			s.list[i].stale = false
		}
	})
	uncopied := count(m.from.list[:], func(e *entry) bool { return e.needed && e.score == 0 })
	if m.from.inQuarantine && uncopied == 0 {
		m.step("the source votes again", none, none, func(s *pagingState) { s.inQuarantine = false })
	}
}

func (m *paging) readPage(s *pagingState) {
	if !s.begun {
		s.begun = true
		for i, e := range s.list {
			s.list[i].needed = e.score > 0 && !e.stale
		}
	}
	page := m.nextPage(s)
	hasLiveEntry := false
	for _, i := range page {
		e := &s.list[i]
		e.found = e.needed
		hasLiveEntry = hasLiveEntry || !e.stale
	}
	switch {
	case len(page) < m.pageSize, !hasLiveEntry && m.mutation == endsWithoutLiveEntry:
		s.ended = true
	case m.mutation == pagesByOffset:
		s.cursor += uint8(len(page))
	default:
		s.cursor = m.rank(s, page[len(page)-1])
	}
}

// rank is the place of entry i in the order of reading. The index stands for the entry's text, which breaks ties.
func (m *paging) rank(s *pagingState, i int) uint8 {
	score := s.list[i].score
	switch m.mutation {
	case cursorIsScore:
		return score
	case pagesDescend:
		score = maxScore + 1 - score
	}
	return score*entries + uint8(i)
}

// nextPage returns the indexes of the next entries above the cursor.
func (m *paging) nextPage(s *pagingState) []int {
	var rest []int
	for i, e := range s.list {
		if e.score > 0 && (m.rank(s, i) > s.cursor || m.mutation == pagesByOffset) {
			rest = append(rest, i)
		}
	}
	slices.SortStableFunc(rest, func(a, b int) int { return cmp.Compare(m.rank(s, a), m.rank(s, b)) })
	if m.mutation == pagesByOffset {
		rest = rest[min(int(s.cursor), len(rest)):]
	}
	return rest[:min(m.pageSize, len(rest))]
}

// Reading the list of long locks page by page never misses a held lock, even if the list changes between pages. Each
// mutation changes one paging rule and must miss a lock.
func TestPaging(t *testing.T) {
	const fullListRead = 1 // This is the model's only goal.
	for _, c := range []struct {
		name, violation string
		paging
	}{
		{"pages of one", noViolation, paging{pageSize: 1}},
		{"pages of two", noViolation, paging{pageSize: 2}},
		{"mutation: pages by offset", entryMissed, paging{pageSize: 2, mutation: pagesByOffset}},
		{"mutation: the cursor is only a score", entryMissed, paging{pageSize: 2, mutation: cursorIsScore}},
		{"mutation: the highest scores come first", entryMissed, paging{pageSize: 2, mutation: pagesDescend}},
		{"mutation: a shorter renewal lowers the score", entryMissed, paging{pageSize: 2, mutation: renewalsLowerScores}},
		{"mutation: a page without a live entry is the last", entryMissed, paging{pageSize: 2, mutation: endsWithoutLiveEntry}},
		{"mutation: the epoch is not compared between pages", entryMissed, paging{pageSize: 2, mutation: epochUnchecked}},
	} {
		t.Run(c.name, func(t *testing.T) { checkModel(t, quick, &c.paging, c.violation, fullListRead) })
	}
}
