package cli

import (
	"errors"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

func TestOneMisconfiguredNodeIsNoUsageError(t *testing.T) {
	nodeError := &redlock.NodeError{Node: "a:6379", Err: redlock.ErrConfig}
	for _, result := range []error{redlock.ErrNoQuorum, redlock.ErrHeld, redlock.ErrWrongType} {
		require.Equal(t, result.Error(), IsUsageError(errors.Join(result, nodeError)), false)
	}
}
