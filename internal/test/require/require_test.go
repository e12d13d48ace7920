package require_test

import (
	"fmt"
	"io"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// failureRecorder is a testing.TB that records a fatal failure instead of reporting it.
type failureRecorder struct {
	testing.TB
	message string
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// assertFailsWith runs an assertion in virtual time, and checks its failure message.
func assertFailsWith(t *testing.T, want string, assertion func(testing.TB)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		recorder := &failureRecorder{TB: t}
		var group sync.WaitGroup
		group.Go(func() { assertion(recorder) })
		group.Wait()
		if recorder.message != want {
			t.Errorf("got failure message %q, want %q", recorder.message, want)
		}
	})
}

// The rest of the test suite shows that the assertions can pass, but would not notice if they could not fail.
func TestAssertionsFail(t *testing.T) {
	assertFailsWith(t, "unexpected error: EOF", func(t testing.TB) {
		require.NoError(t, io.EOF)
	})
	assertFailsWith(t, "got error unexpected EOF, want EOF", func(t testing.TB) {
		require.ErrorIs(t, io.ErrUnexpectedEOF, io.EOF)
	})
	assertFailsWith(t, `got no error, want one that contains ["EOF"]`, func(t testing.TB) {
		require.ErrorContains(t, nil, "EOF")
	})
	assertFailsWith(t, "\"timeout\" is missing from:\nEOF", func(t testing.TB) {
		require.ErrorContains(t, io.EOF, "EOF", "timeout")
	})
	assertFailsWith(t, "votes: got 1, want 2", func(t testing.TB) {
		require.Equal(t, "votes", 1, 2)
	})
	assertFailsWith(t, "timed out after 1m0s waiting until the lock is free", func(t testing.TB) {
		require.Eventually(t, time.Minute, "the lock is free", func() bool { return false })
	})
	assertFailsWith(t, "still failing after 1m0s: EOF", func(t testing.TB) {
		require.EventuallyNoError(t, time.Minute, func() error { return io.EOF })
	})
}
