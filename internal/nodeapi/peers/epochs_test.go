package peers

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// fleet is an EpochView with four members, named a to d.
type fleet struct {
	*EpochView
	members [4]Member
}

// afterReports replays a history such as "a:empty 2s b:votes:1m" in simulated time, and then calls check. Each word is
// either a pause or a report of the form node:state[:MaxTTL]. The state is "empty", "votes", "abstains" or "caught-up",
// and the MaxTTL defaults to one minute.
func afterReports(t *testing.T, history string, check func(f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{EpochView: NewEpochView()}
		for word := range strings.FieldsSeq(history) {
			if pause, err := time.ParseDuration(word); err == nil {
				time.Sleep(pause)
				continue
			}
			parts := strings.Split(word+":1m", ":")
			member := &f.members[parts[0][0]-'a']
			maxTTL, _ := time.ParseDuration(parts[2])
			switch state := parts[1]; state {
			case "empty":
				f.RecordStatus(member, protocol.EpochStatus{})
			case "caught-up":
				f.RecordCatchUp(member)
			default:
				f.RecordStatus(member, protocol.EpochStatus{Votes: state == "votes", MaxTTL: maxTTL, LongestTTL: maxTTL})
			}
		}
		check(f)
	})
}

// assertAfterReports checks the result of query after each history.
func assertAfterReports[T comparable](t *testing.T, query func(f *fleet) T, wantByHistory map[string]T) {
	t.Helper()
	for history, want := range wantByHistory {
		afterReports(t, history, func(f *fleet) {
			if got := query(f); got != want {
				t.Errorf("after %q: got %v, want %v", history, got, want)
			}
		})
	}
}

// Each key is a sequence of pauses and reports of the form node:state[:MaxTTL]. The default MaxTTL is one minute.
func TestMaxTTLIsThatOfTheLastVoterOrElseTheLongest(t *testing.T) {
	assertAfterReports(t, (*fleet).MaxTTL, map[string]time.Duration{
		"a:empty":                     0,
		"a:votes b:empty":             time.Minute,
		"a:votes b:votes:5s":          5 * time.Second,
		"a:votes b:abstains:1h":       time.Minute,
		"a:abstains:1h b:votes":       time.Minute,
		"a:abstains:5s b:abstains":    time.Minute,
		"a:abstains:1h b:abstains:5s": time.Hour,
	})
}

// If all nodes lose their data, only clients know how long the locks may live. Each key is a sequence of pauses and
// reports of the form node:state[:MaxTTL]. The default MaxTTL is one minute.
func TestLongestTTLIsForgottenOnlyWhenANewerReportOutlivesIt(t *testing.T) {
	assertAfterReports(t, (*fleet).LongestTTL, map[string]time.Duration{
		"a:votes b:votes:5s":     time.Minute,
		"a:votes a:votes:5s":     5 * time.Second,
		"a:votes 1h a:empty":     time.Minute,
		"a:votes 1m b:votes:5s":  time.Minute,
		"a:votes 61s b:votes:5s": 5 * time.Second,
	})
}

// In a fleet of three nodes, a report counts towards the majority for two seconds. Each key is a sequence of node:state
// reports and optional pauses.
func TestMajorityCountsOnlyRecentVoters(t *testing.T) {
	assertAfterReports(t, func(f *fleet) bool { return f.MajorityIsMissing(3) }, map[string]bool{
		"a:votes b:abstains":     true,
		"a:votes 1999ms b:votes": false,
		"a:votes 2s b:votes":     true,
	})
}

// A MaxTTL can be chosen once three of the four nodes were found empty, or any node has reported its MaxTTL, as an
// abstaining node does. Each key is a sequence of node:state reports and optional pauses.
func TestClientChoosesAMaxTTLOnlyIfMostNodesAreEmpty(t *testing.T) {
	assertAfterReports(t, func(f *fleet) bool { return f.CanChooseMaxTTL(4) }, map[string]bool{
		"":                        false,
		"a:empty a:empty b:empty": false,
		"a:empty b:empty c:empty": true,
		"a:abstains":              true,
	})
}

// Node a, one of four, needs to rejoin if it abstains, or if it is empty while a majority votes. Each key is a sequence
// of node:state reports and optional pauses.
func TestEmptyNodeRejoinsOnlyAFleetThatVotes(t *testing.T) {
	assertAfterReports(t, func(f *fleet) bool { return f.NeedsRejoin(&f.members[0], 4) }, map[string]bool{
		"a:votes":                            false,
		"a:abstains":                         true,
		"b:votes c:votes d:votes":            false,
		"a:empty b:votes c:votes d:votes":    true,
		"a:empty b:votes c:votes d:abstains": false,
	})
}

// The age of a new fleet counts from when both of its nodes have reported. A node shows earlier use if it votes in its
// first report, or stops voting. Each key is a sequence of node:state reports and optional pauses.
func TestFleetIsNewUntilANodeShowsThatItWasInUse(t *testing.T) {
	const notNew = time.Duration(-1)
	age := func(f *fleet) time.Duration {
		if age, isNew := f.NewFor(2); isNew {
			return age
		}
		return notNew
	}
	assertAfterReports(t, age, map[string]time.Duration{
		"a:empty a:abstains":                      notNew,
		"a:empty 1s b:empty 2s a:abstains 3s":     5 * time.Second,
		"a:empty b:abstains a:votes a:votes 1s":   time.Second,
		"a:empty b:empty a:caught-up":             0,
		"a:empty b:empty a:votes a:votes a:empty": notNew,
		"a:empty b:votes":                         notNew,
		"a:empty b:empty a:votes a:abstains":      notNew,
		"a:empty b:empty a:caught-up a:empty":     notNew,
	})
}

// A layout conflict means that a server has rejected the client's node count.
func TestOnlyTheNodeThatRefusedLastEndsALayoutConflict(t *testing.T) {
	var conflict LayoutConflict
	first, second := new(Member), new(Member)
	refusal := errors.New("another layout")
	conflict.Resolve(first)
	conflict.Record(first, refusal)
	conflict.Resolve(second)
	if err := conflict.Err(); err != refusal {
		t.Errorf("after another node has accepted: got %v", err)
	}
	conflict.Resolve(first)
	if err := conflict.Err(); err != nil {
		t.Errorf("after the same node has accepted: got %v", err)
	}
}

func TestLongLocksAreKnownWhileAnyNodeReportsThem(t *testing.T) {
	afterReports(t, "a:votes b:votes", func(f *fleet) {
		for _, longLockTTL := range []time.Duration{time.Hour, 0} {
			f.RecordStatus(&f.members[0], protocol.EpochStatus{MaxTTL: time.Minute, LongLockTTL: longLockTTL})
			if got := f.HasLongLocks(); got != (longLockTTL > 0) {
				t.Errorf("with a TTL of %v: got %v", longLockTTL, got)
			}
		}
	})
}

func TestPlaceholdersAreNotLongLocks(t *testing.T) {
	afterReports(t, "a:votes b:votes", func(f *fleet) {
		f.RecordStatus(&f.members[0], protocol.EpochStatus{MaxTTL: time.Minute, HasPlaceholders: true})
		if !f.HasPlaceholders() || f.HasLongLocks() {
			t.Errorf("HasPlaceholders is %v and HasLongLocks is %v", f.HasPlaceholders(), f.HasLongLocks())
		}
	})
}
