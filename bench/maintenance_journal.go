package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// journal records a client's errors during maintenance, so that a missed target can be explained.
type journal struct {
	mu      sync.Mutex
	entries []journalEntry
	// refusals holds the errors since the latest grant, without their numbers.
	refusals []string
}

type journalEntry struct {
	at   time.Time
	text string
}

// numerals matches the numbers in lock names, addresses and durations, which vary among errors of the same kind.
var numerals = regexp.MustCompile(`[\d.]+(ms|µs|s)?`)

// addLoss records the loss of a held lock.
func (j *journal) addLoss(ttl time.Duration, reason error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.addLocked(fmt.Sprintf("lost a lock with a TTL of %v: %v", ttl, reason))
}

// addRefusal records the error of an attempt, if it is the first of its kind in this pause.
func (j *journal) addRefusal(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	kind := numerals.ReplaceAllString(err.Error(), "")
	if !slices.Contains(j.refusals, kind) {
		j.refusals = append(j.refusals, kind)
		j.addLocked(err.Error())
	}
}

// addGrant records a grant, if it ends a pause.
func (j *journal) addGrant() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.refusals != nil {
		j.refusals = nil
		j.addLocked("granted")
	}
}

func (j *journal) addLocked(text string) {
	j.entries = append(j.entries, journalEntry{time.Now(), text})
}

// format returns a line for each entry, with its time since start.
func (j *journal) format(start time.Time) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var lines strings.Builder
	for _, entry := range j.entries {
		fmt.Fprintf(&lines, "%7.1f s  %s\n", entry.at.Sub(start).Seconds(), entry.text)
	}
	return lines.String()
}
