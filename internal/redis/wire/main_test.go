package wire_test

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "6") // Tests on real servers wait for each reply. The command line can still choose another number.
	m.Run()
}
