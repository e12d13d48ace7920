package transport

import "testing"

// A READONLY error is followed by a grant. A single server is then reported as recovered ("votes"). A cluster is not,
// because the grant may have come from a different server.
func TestVoteDoesNotClearErrorStatusOfCluster(t *testing.T) {
	t.Parallel()
	for settings, wantReports := range map[string]string{"cluster": "error", "": "error votes"} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.master.stubReplies("acquire", errorReply("READONLY You can't write against a read only replica."), resultGranted)
			f.run("2x acquire k $new")
			f.run("told -> " + wantReports)
		})
	}
}
