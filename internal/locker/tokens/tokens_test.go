package tokens_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/tokens"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

func TestProposalFollowsTheClockAndExceedsAllKnownTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proposer := tokens.NewProposer(true)
		start := uint64(time.Now().UnixMicro())
		want := func(when string, aboveStart uint64) {
			t.Helper()
			if got := proposer.Propose() - start; got != aboveStart {
				t.Errorf("%s: the proposal is %d above the start, want %d", when, got, aboveStart)
			}
		}
		want("at first", 0)
		want("in the same microsecond", 1)
		proposer.Observe(start + 100)
		want("after a larger token", 101)
		proposer.Observe(start)
		want("after a smaller token", 102)
		time.Sleep(time.Millisecond)
		want("when the clock has caught up", 1000)
	})
}
