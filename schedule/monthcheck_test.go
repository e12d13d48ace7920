package schedule_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

var errRepeated = errors.New("the run was repeated")

// check returns an error unless the run has started once, or is missing for a reason that the package allows.
func (m *month) check(due time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	starts := slices.DeleteFunc(slices.Clone(m.starts), func(s *start) bool { return !s.Due.Equal(due) })
	messages := slices.DeleteFunc(slices.Clone(m.messages), func(logged message) bool { return !logged.due.Equal(due) })
	busySkips := slices.DeleteFunc(slices.Clone(messages), func(logged message) bool { return !m.isBusySkip(logged) })
	writer, wasInterrupted := m.interrupted.Load(recordPrefix + due.UTC().Format(time.RFC3339))
	isByWriter := func(logged message) bool { return logged.host == writer }
	failures := slices.DeleteFunc(slices.Clone(messages), func(logged message) bool { return logged.text != "scheduled run failed" })
	isFalseAlarm := func(logged message) bool { return logged.host == m.spared[due] && !m.isBusySkip(logged) }
	switch {
	case len(starts) > 1:
		return errRepeated
	case slices.ContainsFunc(messages, isFalseAlarm):
		return errors.New("a healthy host has reported a run that was not lost")
	case len(starts) == 1 && starts[0].err != nil && !starts[0].host.hasCrashed() && len(failures) != 1:
		return errors.New("the run has failed, but that was not logged once")
	case len(starts)+len(busySkips) == 1:
		return nil
	case len(starts)+len(busySkips) > 1:
		return errors.New("a skip was logged twice, or for a run that has started")
	case wasInterrupted && (writer.(*host).hasCrashed() || slices.ContainsFunc(messages, isByWriter)):
		return nil
	}
	return errors.New("the run did not start")
}

// isBusySkip reports whether a message reports a busy run, and its host did have a job running.
func (m *month) isBusySkip(logged message) bool {
	const recordingTime = 100 * time.Millisecond
	wasRunning := func(s *start) bool {
		return s.host == logged.host && s.at.Before(logged.at) && (s.endedAt.IsZero() || logged.at.Sub(s.endedAt) < recordingTime)
	}
	return logged.cause == "the previous run is still busy" && slices.ContainsFunc(m.starts, wasRunning)
}

// historyAround lists the starts and messages of an episode, with the times of the bubble's clock.
func (m *month) historyAround(due time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var lines []string
	add := func(at time.Time, h *host, eventDue time.Time, text string) {
		if eventDue.Sub(due).Abs() < time.Minute {
			lines = append(lines, fmt.Sprintf("%s host %d, due %s: %s", at.Format(time.StampMilli), h.number, eventDue.Format(time.TimeOnly), text))
		}
	}
	for _, s := range m.starts {
		add(s.at, s.host, s.Due, fmt.Sprint("ran for ", s.endedAt.Sub(s.at)))
	}
	for _, logged := range m.messages {
		add(logged.at, logged.host, logged.due, logged.text+": "+logged.cause)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
