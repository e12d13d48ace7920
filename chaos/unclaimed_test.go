package chaos

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/test/require"
)

func mustLoadOutcome(t *testing.T, name string) Outcome {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "histories", name))
	require.NoError(t, err)
	defer file.Close()
	header, records, err := history.ReadAll(file)
	require.NoError(t, err)
	return Outcome{Header: header, Records: records}
}

// Each run has two parts, as long runs of the command do. All plans after firstOutcomes pass.
func TestConflictsOutsideTheGuaranteesAreShownButPass(t *testing.T) {
	outside := twoHolders
	outside.Header.Leases = false
	invalid := outside
	invalid.Err = stage.InjectionError{Err: errInjection}
	unfenced := mustLoadOutcome(t, "bad-lost-update.jsonl")
	unfenced.Header.Tokens = false

	for _, c := range []struct {
		name          string
		firstOutcomes []Outcome
		want          report.Verdict
		wantText      string
		wantJSON      string
	}{
		{
			"in both parts", []Outcome{outside, outside}, report.OK,
			"2 double grants (2 expected)", `"unclaimed_double_grants": 2`,
		},
		{
			"in an invalid plan", []Outcome{invalid}, report.OK,
			"1 double grant (1 expected)", `"double_grants": 0`,
		},
		{
			"with a violation", []Outcome{twoHolders, outside}, report.Violated,
			"2 double grants (1 expected)", `"double_grants": 1`,
		},
		{
			"without fencing", []Outcome{unfenced}, report.OK,
			"1 stale write (1 expected)", `"unclaimed_stale_writes": 1`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			player := playerStartingWith(c.firstOutcomes...)
			found := runPlans(t.Context(), nil, Config{}, player)
			found.Add(runPlans(t.Context(), nil, found.Next(Config{Runs: 4}), player))
			r := requireVerdict(t, found, c.want)

			dir := t.TempDir()
			require.NoError(t, report.Write(dir, &r))
			wantByFile := map[string]string{
				report.HTML:     "<b>" + strings.Replace(c.wantText, " ", "</b> ", 1),
				report.JSON:     c.wantJSON,
				report.Markdown: c.wantText,
				report.JUnit:    c.wantText,
			}
			for name, want := range wantByFile {
				content, err := os.ReadFile(filepath.Join(dir, name))
				require.NoError(t, err)
				if !strings.Contains(string(content), want) {
					t.Errorf("%s lacks %q; the summary is:\n%s", name, want, r.Text())
				}
			}
		})
	}
}

func TestTimelineDoesNotCallAnExpectedDoubleGrantAViolation(t *testing.T) {
	outside := twoHolders
	outside.Header.Leases = false
	found := runPlans(t.Context(), nil, Config{Runs: 3}, playerStartingWith(outside, outside, outside))
	r := requireVerdict(t, found, report.OK)
	if why := r.Timelines[0].Why; !strings.HasPrefix(why, "around the first double grant: ") {
		t.Errorf("the timeline of a passing run is described as %q", why)
	}
}

// The checkers ignore a long lock after a majority of the nodes has lost it, but the timeline still shows both holders.
func TestSecondHolderOfALongLockAtRiskIsCounted(t *testing.T) {
	outcome := handoffAfter(-100 * time.Millisecond)
	outcome.Header.Plan += "longttl 10s\n"
	for i := range 2 {
		outcome.Records[i].Name = "chaos/1/longttl"
	}
	outcome.Records[2] = history.Record{
		Kind: history.Fault, Call: 500 * time.Millisecond, Return: 500 * time.Millisecond, Nodes: []int{1, 2}, Text: "500ms node 1,2 flush",
	}
	found := runPlans(t.Context(), nil, Config{}, playerStartingWith(outcome))
	if found.Grants != 0 || found.UnclaimedGrants != 1 {
		t.Errorf("got %d violations and %d other double grants, want 0 and 1", found.Grants, found.UnclaimedGrants)
	}
}
