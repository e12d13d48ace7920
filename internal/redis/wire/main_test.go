package wire_test

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "6") // These tests mostly wait for servers. The -parallel flag overrides this default.
	m.Run()
}
