package check

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// isDowngraded reports whether a shared hold came from downgrading an exclusive hold.
func isDowngraded(h history.Record) bool { return h.Mode == history.Shared && h.Call == h.Return }

// grantTime returns when a hold was granted. For a resumed hold, that is before Resume returned.
func grantTime(h history.Record) time.Duration { return cmp.Or(h.Granted, h.Return) }

// downgrade identifies the moment at which a client has turned its exclusive hold into a shared hold.
type downgrade struct {
	client int
	at     time.Duration
}

// downgradedWriters returns the exclusive hold that each downgrade has ended.
func downgradedWriters(records []history.Record) map[downgrade]history.Record {
	downgraded := make(map[downgrade]bool)
	for _, h := range records {
		if h.Kind == history.Hold && isDowngraded(h) {
			downgraded[downgrade{h.Client, h.Call}] = true
		}
	}
	writers := make(map[downgrade]history.Record)
	for _, h := range records {
		end := downgrade{h.Client, h.End}
		if h.Kind == history.Hold && h.Mode == history.Exclusive && downgraded[end] {
			writers[end] = h
		}
	}
	return writers
}

// acquisitionOf returns the record with the times of the call that acquired a hold. That is the exclusive hold if h
// came from a downgrade, and otherwise h itself.
func (r run) acquisitionOf(h history.Record) history.Record {
	if writer, ok := r.writers[downgrade{h.Client, h.Call}]; ok && isDowngraded(h) {
		return writer
	}
	return h
}
