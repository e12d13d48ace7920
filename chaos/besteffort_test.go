package chaos

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

func TestBestEffortIsRefused(t *testing.T) {
	master := redlocktest.New(t, 1).Node(0).Addr()
	_, err := redlocktest.Before([]string{"redis+cluster://" + master + "?guard=best-effort"})
	if err == nil || !strings.Contains(err.Error(), "cannot proxy a cluster") {
		t.Errorf("Before returns %v for a whole cluster", err)
	}

	proxies, err := redlocktest.Before([]string{"redis://" + master + "?guard=best-effort"})
	if err != nil {
		t.Fatal(err)
	}
	defer proxies.Close()
	if _, err := Attack(t.Context(), proxies, Config{}); err == nil || !strings.Contains(err.Error(), "best-effort mode") {
		t.Errorf("Attack returns %v", err)
	}
}
