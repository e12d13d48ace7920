package history

import (
	"slices"
	"sync"
	"time"
)

// Log collects the records of a run. It is safe for concurrent use.
type Log struct {
	start time.Time

	mu      sync.Mutex
	records []Record
	sink    func(Record)
}

// NewLog returns a log for a run that starts now. If sink is not nil, the log passes records to it one at a time
// instead of storing them, so memory use does not grow with the length of the run.
func NewLog(sink func(Record)) *Log { return NewLogAt(time.Now(), sink) }

// NewLogAt is like NewLog, but for a run that started at the given time on this process's monotonic clock. It is
// intended for clients that run in a separate process.
func NewLogAt(start time.Time, sink func(Record)) *Log { return &Log{start: start, sink: sink} }

// At converts t to the time since the run began, which is how records store times.
func (l *Log) At(t time.Time) time.Duration { return t.Sub(l.start) }

// Now returns the time since the run began.
func (l *Log) Now() time.Duration { return time.Since(l.start) }

// Start returns the start time of the run.
func (l *Log) Start() time.Time { return l.start }

// Add appends a record to the log, or passes it to the sink if there is one.
func (l *Log) Add(r Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sink != nil {
		l.sink(r)
		return
	}
	l.records = append(l.records, r)
}

// Records returns a copy of the records in the order in which they were added. A log with a sink returns none.
func (l *Log) Records() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.records)
}
