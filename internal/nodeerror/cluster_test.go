package nodeerror

import "testing"

// With cluster-allow-reads-when-down, only the write inside a script fails.
func TestClusterDownInAScriptIsASessionFault(t *testing.T) {
	err := ForHashSlot(serverError("ERR Script attempted to execute a write command while the cluster is down and readonly script: 0a, on @user_script:9."))
	if err != ErrClusterDown || !IsSessionFault(err) {
		t.Errorf("%v, want %v", err, ErrClusterDown)
	}
}
