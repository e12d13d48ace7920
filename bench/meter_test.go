package main

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMeterCountsExcessHolders(t *testing.T) {
	unlock := func(context.Context) error { return nil }
	m, _ := newMeter(1, 0, 0)
	m.hold(func() {}, unlock)
	m.hold(func() { m.hold(func() {}, unlock) }, unlock)
	require.Equal(t, "violations", m.violations.Load(), 1)
}

func TestMeterCountsOnlyTimeWithinItsWindow(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	m := &meter{from: at(2), to: at(12)}
	require.Equal(t, "at the start", m.withinWindow(at(0), at(4)), 2*time.Second)
	require.Equal(t, "at the end", m.withinWindow(at(11), at(15)), time.Second)
	require.Equal(t, "afterwards", m.withinWindow(at(13), at(15)), 0)
}
