package goredis

import (
	"flag"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // Tests in real time mostly wait. The command line can still choose another number.
	m.Run()
}
