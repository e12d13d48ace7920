package dialer

import (
	"flag"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // These tests mostly wait. The -parallel flag overrides this default.
	m.Run()
}
