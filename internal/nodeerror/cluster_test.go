package nodeerror

import "testing"

type replyError string

func (e replyError) Error() string { return string(e) }
func (replyError) RedisError()     {}

// With cluster-allow-reads-when-down, only the write inside a script fails.
func TestClusterDownInAScriptIsASessionFault(t *testing.T) {
	err := ForHashSlot(replyError("ERR Script attempted to execute a write command while the cluster is down and readonly script: 0a, on @user_script:9."))
	if err != ErrClusterDown || !IsSessionFault(err) {
		t.Errorf("%v, want %v", err, ErrClusterDown)
	}
}
