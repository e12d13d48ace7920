package redisnode_test

import (
	"flag"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

func TestMain(m *testing.M) {
	// The real-time tests mostly sleep, so many can run in parallel. The -parallel flag overrides this default.
	_ = flag.Set("test.parallel", "16")
	m.Run()
}
