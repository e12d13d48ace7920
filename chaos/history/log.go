package history

import (
	"slices"
	"sync"
	"time"
)

// Log takes records from many goroutines.
type Log struct {
	start time.Time

	mu      sync.Mutex
	records []Record
	sink    func(Record)
}

// NewLog begins a run now. Each record is also handed to sink, if there is one,
// one at a time; the log does not keep records then, so that a long run needs
// no more memory than a short one.
func NewLog(sink func(Record)) *Log { return NewLogAt(time.Now(), sink) }

// NewLogAt is a log of a run that began at start, on this process's monotonic
// clock: for a client that is a process of its own.
func NewLogAt(start time.Time, sink func(Record)) *Log { return &Log{start: start, sink: sink} }

// At is a time as records have it.
func (l *Log) At(t time.Time) time.Duration { return t.Sub(l.start) }

// Now is the present time as records have it.
func (l *Log) Now() time.Duration { return time.Since(l.start) }

// Start is when the run began.
func (l *Log) Start() time.Time { return l.start }

// Add takes a record.
func (l *Log) Add(r Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sink != nil {
		l.sink(r)
		return
	}
	l.records = append(l.records, r)
}

// Records are those that were added, in that order; none with a sink.
func (l *Log) Records() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.records)
}
