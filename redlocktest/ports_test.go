package redlocktest

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// go test runs packages side by side. If one got the port of a node that another has
// killed, the clients of that node would write to it.
func TestPortOfAKilledNode(t *testing.T) {
	const variable = "REDLOCKTEST_CLAIM"
	if port, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		fmt.Println("free:", claim(port) == nil)
		return
	}
	f := New(t, 1)
	f.Node(0).Kill()
	port := f.ports[0]
	other := exec.Command(os.Args[0], "-test.run=^TestPortOfAKilledNode$")
	other.Env = append(os.Environ(), fmt.Sprint(variable, "=", port))
	if out, err := other.CombinedOutput(); err != nil || !strings.Contains(string(out), "free: false") {
		t.Errorf("another program says %q (%v)", out, err)
	}
	f.Close()
	if err := claim(port); err != nil {
		t.Fatalf("after Close: %v", err)
	}
	releasePort(port)
}
