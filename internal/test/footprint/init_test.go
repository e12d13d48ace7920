// Package footprint tests what importing the library costs an application. It must import no test helpers, because
// their initialisation would be counted too.
package footprint

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	_ "github.com/quorumlock/redlock/redlock"
)

func TestPackageInitialisationAllocatesLittle(t *testing.T) {
	const maxBytes = 500_000
	trace := traceInitialisation(t)
	total := 0
	for _, match := range regexp.MustCompile(`(?m)^init .* (\d+) bytes`).FindAllStringSubmatch(trace, -1) {
		allocated, err := strconv.Atoi(match[1])
		if err != nil {
			t.Fatal(err)
		}
		total += allocated
	}
	t.Logf("package initialisation allocates %d bytes", total)
	if total == 0 || total > maxBytes {
		t.Errorf("want between 1 and %d bytes; the trace is:\n%s", maxBytes, trace)
	}
}

// traceInitialisation runs this test binary again without any tests, and returns the runtime's report on each package.
func traceInitialisation(t *testing.T) string {
	t.Helper()
	executable, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), executable, "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return string(output)
}
