package errs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// onNodes returns the same error for each of the named nodes.
func onNodes(cause error, names ...string) (reasons []error) {
	for _, name := range names {
		reasons = append(reasons, fmt.Errorf("redlock: node %s: %w", name, cause))
	}
	return reasons
}

func TestIdenticalReasonsAreNamedOnce(t *testing.T) {
	inGroup := func(index int) error { return fmt.Errorf("group %d: %w", index, ErrClosed) }
	for want, reasons := range map[string][]error{
		"node a: EOF":                         onNodes(io.EOF, "a"),
		"nodes eu: west, b: EOF":              onNodes(io.EOF, "eu: west", "b"),
		"nodes a, b, c, d, e: EOF":            onNodes(io.EOF, "a", "b", "c", "d", "e"),
		"nodes a, b, c, d, e and 2 more: EOF": onNodes(io.EOF, "a", "b", "c", "d", "e", "f", "g"),
		"nodes a, b: EOF; node c: short write": append(
			onNodes(io.EOF, "a", "b"), onNodes(io.ErrShortWrite, "c")...),
		"groups 0, 1: redlock: locker closed": {inGroup(0), nil, inGroup(1)},
		"bad option":                          {errors.New("bad option"), errors.New("bad option")},
		"read a: EOF; read b: EOF":            {fmt.Errorf("read a: %w", io.EOF), fmt.Errorf("read b: %w", io.EOF)},
	} {
		require.Equal(t, "message", Join(reasons...).Error(), want)
	}
	require.Equal(t, "without reasons", Join(nil, nil), nil)
}

func TestOmittedReasonsAreCountedAndStillMatch(t *testing.T) {
	var reasons []error
	for i := range 999 {
		reasons = append(reasons, onNodes(fmt.Errorf("failure %d", i), "a")...)
	}
	reasons = append(reasons, onNodes(io.EOF, "b")...)
	err := Detail(ErrNoQuorum, append(reasons, context.Canceled)...)

	require.Equal(t, "listed node errors", strings.Count(err.Error(), "node "), maxClauses)
	require.ErrorContains(t, err, "node a: failure 9; context canceled; and 990 more")
	require.Equal(t, "matches an omitted reason", errors.Is(err, io.EOF), true)
}

func TestLongReasonKeepsItsAdvice(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	text := Detail(ErrConfig, onNodes(errors.New(long+" (advice)"), long)...).Error()
	if len(text) > 5000 || !strings.HasSuffix(text, "(advice)") {
		t.Errorf("got %d bytes: %.200s", len(text), text)
	}
}
