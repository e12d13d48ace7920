// Package sentineltest starts real Sentinels for tests and benchmarks. It needs redis-server on the PATH.
//
// A [Group] is a whole deployment: a master, its replicas and three Sentinels. [Start] adds a single Sentinel to a
// running master, which is enough to test an address.
package sentineltest

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/test/process"
)

// MasterName is the name under which the Sentinels know their master.
const MasterName = "m"

// Start starts a Sentinel for the master at a port of 127.0.0.1, and returns the Sentinel's address. args are further
// arguments of redis-server. The Sentinel never fails the master over by itself, since it lacks a quorum.
func Start(t testing.TB, masterPort string, args ...string) (addr string) {
	t.Helper()
	sentinel, err := startServer(process.NoAOF, "", []string{monitorSetting(masterPort)}, append([]string{"--sentinel"}, args...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sentinel.close)
	return sentinel.Addr()
}

// monitorSetting makes a Sentinel watch the master at a port of 127.0.0.1, with a quorum of two.
func monitorSetting(masterPort string) string {
	return fmt.Sprintf("sentinel monitor %s 127.0.0.1 %s 2", MasterName, masterPort)
}
