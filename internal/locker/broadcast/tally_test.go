package broadcast_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// ofThree and ofFour are the numbers of matching replies that make the condition true. Ruling out a majority takes half
// of an even number of nodes, whereas forming one takes more.
func TestTallyConditionThresholds(t *testing.T) {
	moving := protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrSlotMoving}
	for name, row := range map[string]struct {
		condition       func(broadcast.Tally) bool
		matching        protocol.Reply
		others          replies
		ofThree, ofFour int
	}{
		"MajorityUnsent":     {broadcast.Tally.MajorityUnsent, unsent, replies{pending, granted, silent}, 2, 2},
		"FailedPermanently":  {broadcast.Tally.FailedPermanently, denied, replies{pending, refused, unsent}, 2, 2},
		"TooFewVoted":        {broadcast.Tally.TooFewVoted, silent, replies{pending, granted, refused}, 2, 2},
		"MajoritySlotMoving": {broadcast.Tally.MajoritySlotMoving, moving, replies{granted, silent}, 2, 3},
	} {
		for size, needed := range map[int]int{3: row.ofThree, 4: row.ofFour} {
			for _, other := range row.others {
				all := make(replies, size)
				for i := range all {
					all[i] = other
				}
				for i := range all {
					all[i] = row.matching
					require.Equal(t, fmt.Sprintf("%s with %d of %d", name, i+1, size), row.condition(tallyOf(all)), i+1 >= needed)
				}
			}
		}
	}
}

func TestRoundErrorSaysWhatWentWrongAndWhere(t *testing.T) {
	for _, row := range []struct {
		outcome quorum.Outcome
		replies replies
		kind    error
		ending  string
	}{
		{quorum.Held, replies{refused, refused, silent}, errs.ErrHeld, "n3 silent"},
		{quorum.Late, replies{silent, granted, granted}, errs.ErrNoQuorum, "validity expired before a quorum was reached"},
		{quorum.Won, replies{granted, granted, granted}, errs.ErrNoQuorum, "validity expired before a quorum was reached"},
		{quorum.NoQuorum, replies{silent, unsent, withdrawn}, errs.ErrNoQuorum, "2 of 3 nodes did not vote (quorum is 2) n1 silent n2 down"},
		{quorum.NoQuorum, replies{granted, refused, silent}, errs.ErrNoQuorum, "1 of 3 nodes did not vote (quorum is 2) n3 silent"},
		{quorum.NoQuorum, replies{lostData, lostData, granted, granted}, errs.ErrNoQuorum, "the lock is missing from half of the nodes"},
		{quorum.NoQuorum, replies{lostData, lostData, silent, silent}, errs.ErrNoQuorum, "(quorum is 3) n3 silent n4 silent"},
	} {
		tally := tallyOf(row.replies)
		tally.Outcome = row.outcome
		err := tally.RoundError()
		words := strings.Fields(strings.NewReplacer(":", "", ";", "").Replace(err.Error()))
		if !errors.Is(err, row.kind) || !strings.HasSuffix(strings.Join(words, " "), row.ending) {
			t.Errorf("%v with %v: got %q, want the ending %q", row.outcome, tally.Votes, err, row.ending)
		}
	}
}

func TestTimeUntilFree(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	heldFor := func(left time.Duration) protocol.Reply {
		return protocol.Reply{Vote: quorum.Refused, Holder: "other", Left: left}
	}
	fullFor := func(left time.Duration) protocol.Reply {
		return protocol.Reply{Vote: quorum.Refused, ListsSlots: true, Left: left}
	}
	failedWithHolder := protocol.Reply{Vote: quorum.Unknown, Holder: "other", Left: s}
	for title, row := range map[string]struct {
		replies replies
		want    time.Duration
	}{
		"a majority must expire":      {replies{heldFor(3 * s), heldFor(s), heldFor(2 * s)}, 2*s + ms},
		"a grant counts":              {replies{heldFor(3 * s), granted, heldFor(2 * s)}, 2*s + ms},
		"just enough expiries":        {replies{heldFor(3 * s), silent, heldFor(0)}, 3*s + ms},
		"a semaphore":                 {replies{fullFor(s), fullFor(2 * s), pending}, 2*s + ms},
		"a key without expiry":        {replies{heldFor(-1), heldFor(s), silent}, settings.Forever},
		"a refusal without a holder":  {replies{refused, heldFor(s), silent}, settings.Forever},
		"a node that does not vote":   {replies{failedWithHolder, heldFor(s), silent}, settings.Forever},
		"a majority granted too late": {replies{granted, granted, heldFor(s)}, settings.Forever},
	} {
		require.Equal(t, title, tallyOf(row.replies).TimeUntilFree(), row.want)
	}
}

func TestTimeUntilQuarantinesEnd(t *testing.T) {
	const s = time.Second
	quarantinedFor := func(left time.Duration) protocol.Reply {
		return protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrQuarantine, Left: left}
	}
	for title, row := range map[string]struct {
		replies replies
		want    time.Duration
	}{
		"all nodes":                    {replies{quarantinedFor(3 * s), quarantinedFor(s), quarantinedFor(2 * s)}, 2 * s},
		"a majority":                   {replies{quarantinedFor(3 * s), granted, quarantinedFor(2 * s)}, 2 * s},
		"a minority":                   {replies{quarantinedFor(3 * s), granted, refused}, 0},
		"a failure is no quarantine":   {replies{quarantinedFor(3 * s), quarantinedFor(2 * s), {Vote: quorum.Unknown, Err: silent.Err, Left: 4 * s}, quarantinedFor(s)}, 2 * s},
		"failures alone need no pause": {replies{quarantinedFor(3 * s), quarantinedFor(2 * s), silent, silent, silent}, 0},
	} {
		require.Equal(t, title, tallyOf(row.replies).TimeUntilQuarantinesEnd(), row.want)
	}
}

func TestExplanationOfACatchUpLastsForOneQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		behind := protocol.Reply{Vote: quorum.Unknown, Behind: true, Err: errors.New("behind")}
		group := groupOf(3, nil)
		tally := group.TallyOf(replies{behind, behind, silent})
		group.ExplainCatchUp(0, errors.New("explained"))
		group.ExplainCatchUp(2, errors.New("explained"))
		time.Sleep(group.Settings.MinQuarantine - 1)
		require.Equal(t, "before the end", fmt.Sprint(tally.NodeErrors()), "[n1 explained n2 behind n3 silent]")
		time.Sleep(time.Nanosecond)
		require.Equal(t, "at the end", fmt.Sprint(tally.NodeErrors()), "[n1 behind n2 behind n3 silent]")
	})
}
