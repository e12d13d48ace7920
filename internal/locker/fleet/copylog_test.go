package fleet

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

func TestFailedFinalCopyOfPlaceholdersIsLoggedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(1)
		errFull := errors.New("FULL")
		f.nodes[0].replyByOp[protocol.OpCopyPlaceholders] = protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errFull}
		linesAfterCopy := func(isFinal bool) int {
			err := f.copyPlaceholders(placeholderPlan{sources: []int{0}, isFinal: isFinal})
			require.Equal(t, "the copy has failed", errors.Is(err, errFull), true)
			return strings.Count(f.log.String(), `node=node0 error="node0: FULL"`)
		}
		require.Equal(t, "during the quarantine", linesAfterCopy(false), 0)
		require.Equal(t, "after the quarantine", linesAfterCopy(true), 1)
		require.Equal(t, "after a retry", linesAfterCopy(true), 1)
		time.Sleep(copyWarningInterval)
		require.Equal(t, "much later", linesAfterCopy(true), 2)
		time.Sleep(copyWarningInterval)
		close(f.closing)
		require.Equal(t, "while the Locker closes", linesAfterCopy(true), 2)
	})
}
