package servercheck

import (
	"testing"
	"time"
)

// A negative lag would shorten the quarantine.
func TestHugeClusterLagDoesNotOverflow(t *testing.T) {
	const year = 365 * 24 * time.Hour
	if lag := ClusterLag(100 * year); lag < year {
		t.Errorf("got a lag of %v, want at least a year", lag)
	}
}
