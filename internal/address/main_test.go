package address

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // Tests in real time mostly wait. The command line can still choose another number.
	m.Run()
}
