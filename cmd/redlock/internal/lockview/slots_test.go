package lockview

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/redlock"
)

func TestSlotsThatWouldFillTheMemoryAreRefused(t *testing.T) {
	in := Inspector{Flags: &connect.Flags{Nodes: []string{"unix:///missing"}}}
	if most := in.maxSlots(strings.Repeat("n", 1600)); most < redlock.MaxPermits {
		t.Errorf("a name of 1,600 bytes may have only %d slots", most)
	}
	_, err := in.Inspect(strings.Repeat("n", 64<<10), new(256))
	if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), "--permits 255 covers") {
		t.Errorf("the longest name: %v", err)
	}
}
