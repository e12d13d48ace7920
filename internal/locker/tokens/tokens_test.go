package tokens_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/tokens"
)

func TestProposalFollowsTheClockAndExceedsAllKnownTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proposer := tokens.NewProposer(true)
		start := uint64(time.Now().UnixMicro())
		assertProposalOffset := func(when string, aboveStart uint64) {
			t.Helper()
			if got := proposer.Propose() - start; got != aboveStart {
				t.Errorf("%s: the proposal is %d above the start, want %d", when, got, aboveStart)
			}
		}
		assertProposalOffset("at first", 0)
		assertProposalOffset("in the same microsecond", 1)
		proposer.Observe(start + 100)
		assertProposalOffset("after a larger token", 101)
		proposer.Observe(start)
		assertProposalOffset("after a smaller token", 102)
		time.Sleep(time.Millisecond)
		assertProposalOffset("when the clock has caught up", 1000)
	})
}
