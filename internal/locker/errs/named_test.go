package errs

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMessageWithNames(t *testing.T) {
	held := Detail(ErrHeld)
	for want, err := range map[string]error{
		`redlock: held by another (lock "a: b\n"): why`:                  Named(Because(ErrHeld, "why"), Lock, "a: b\n"),
		`redlock: held by another (multi-lock "a", "b", "c")`:            Named(held, MultiLock, "a", "b", "c"),
		`redlock: held by another (multi-lock "a", "b", "c" and 2 more)`: Named(held, MultiLock, "a", "b", "c", "d", "e"),
	} {
		require.Equal(t, "message", err.Error(), want)
	}
}

func TestNamedKeepsTheCausesAndBareSentinels(t *testing.T) {
	err := Named(Detail(ErrHeld, context.Canceled), Lock, "x")
	causes := err.(interface{ Unwrap() []error }).Unwrap()
	require.Equal(t, "same causes", slices.Equal(causes, []error{ErrHeld, context.Canceled}), true)
	require.Equal(t, "matches the sentinel", errors.Is(err, ErrHeld), true)
	require.Equal(t, "bare sentinel", Named(ErrClosed, Lock, "x"), ErrClosed)
	require.Equal(t, "success", Named(nil, Lock, "x"), nil)
}

func TestNamedDoesNotFormat(t *testing.T) {
	held := Detail(ErrHeld)
	var err error
	allocations := testing.AllocsPerRun(10, func() { err = Named(held, Lock, "x") })
	require.Equal(t, "allocations for "+err.Error(), allocations, 1)
}
