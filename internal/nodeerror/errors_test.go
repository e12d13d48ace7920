package nodeerror

import (
	"strings"
	"testing"
	"time"
)

func TestQuarantineIsRoundedUpToWholeSeconds(t *testing.T) {
	for left, want := range map[time.Duration]string{
		9988 * time.Millisecond: "for another 10s:",
		10 * time.Second:        "for another 10s:",
		250 * time.Millisecond:  "for another 1s:",
	} {
		if got := QuarantineAfterDataLoss(left).Error(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
