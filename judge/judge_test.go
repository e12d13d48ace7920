package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	fencedHeader   = `{"version":1,"tokens":true}` + "\n"
	unfencedHeader = `{"version":1,"tokens":false}` + "\n"
	finalRecord    = `{"kind":"final"}` + "\n"
	// hangTimeout limits searches that are expected to finish quickly.
	hangTimeout = time.Minute
)

// fenced returns a complete history file with the given records and with token checks enabled.
func fenced(records ...string) string { return fencedHeader + strings.Join(records, "") + finalRecord }

// writer returns the record of an exclusive hold that was released. Further fields replace those of the same name.
func writer(called, returned, ended, token int, fields ...string) string {
	usual := fmt.Sprintf(`"kind":"hold","name":"a","how":"released","call":%d,"return":%d,"end":%d,"until":1000,"token":%d`,
		called, returned, ended, token)
	return "{" + strings.Join(append([]string{usual}, fields...), ",") + "}\n"
}

func reader(called, returned, ended, token int) string {
	return writer(called, returned, ended, token, `"mode":"shared"`)
}

func lostWithExpiry(until int) string { return fmt.Sprintf(`"how":"lost","until":%d`, until) }

// Each history gets the expected verdict. The arguments of writer and reader are the call time, grant time, end time
// and token of a hold, and fenced builds a history in which tokens are checked.
func TestModel(t *testing.T) {
	for name, c := range map[string]struct {
		history string
		want    verdict
	}{
		"grant at an unlock":                {fenced(writer(1, 2, 5, 1), writer(0, 5, 9, 2)), accepted},
		"grant before an unlock":            {fenced(writer(1, 2, 5, 1), writer(0, 4, 9, 2)), twoHolders},
		"grant at an expiry":                {fenced(writer(1, 2, 8, 1, lostWithExpiry(5)), writer(3, 5, 9, 2)), accepted},
		"grant before an expiry":            {fenced(writer(1, 2, 8, 1, lostWithExpiry(5)), writer(3, 4, 9, 2)), twoHolders},
		"grant after Close has left a lock": {fenced(writer(1, 2, 3, 1, `"how":"abandoned"`), writer(3, 4, 9, 2)), accepted},
		"grant after a crash":               {fenced(writer(1, 2, 3, 1, `"how":"crashed"`), writer(3, 4, 9, 2)), accepted},
		"holder unaware of expiry":          {fenced(writer(1, 2, 8, 1, `"until":5`), writer(3, 6, 9, 2)), twoHolders},
		"expired on arrival":                {fenced(writer(1, 6, 7, 1, lostWithExpiry(3)), writer(3, 4, 9, 2)), accepted},
		"expired during another hold":       {fenced(writer(1, 2, 9, 1), writer(3, 6, 7, 2, lostWithExpiry(6))), accepted},
		"token of an expired grant":         {fenced(writer(1, 6, 7, 1, lostWithExpiry(3)), writer(7, 8, 9, 1)), badTokens},
		"two names":                         {fenced(writer(1, 2, 5, 1), writer(1, 2, 5, 1, `"name":"b"`)), accepted},
		"repeated token":                    {fenced(writer(1, 2, 3, 1), writer(4, 5, 6, 1)), badTokens},
		"waiter with a smaller token":       {fenced(writer(1, 2, 3, 2), writer(0, 5, 6, 1)), badTokens},
		"missing token":                     {fenced(writer(1, 2, 3, 0)), badTokens},
		"old token after the faults":        {fenced(writer(1, 2, 3, 2), writer(4, 5, 0, 1, `"kind":"recover"`)), badTokens},
		"no grant after the faults":         {fenced(writer(1, 2, 3, 2), `{"kind":"recover","outcome":"fail"}`+"\n"), accepted},
		"no tokens, one holder":             {unfencedHeader + writer(1, 2, 3, 0) + writer(4, 5, 6, 0) + finalRecord, accepted},
		"no tokens, two holders":            {unfencedHeader + writer(1, 2, 6, 0) + writer(4, 5, 6, 0) + finalRecord, twoHolders},
		"readers together":                  {fenced(reader(1, 2, 6, 2), reader(3, 4, 5, 1), writer(0, 6, 7, 3)), accepted},
		"reader during a writer":            {fenced(writer(1, 2, 6, 1), reader(3, 4, 5, 2)), twoHolders},
		"writer during a long reader":       {fenced(reader(1, 2, 9, 1), reader(1, 2, 3, 1), writer(4, 5, 6, 2)), twoHolders},
		"reader with writer's token":        {fenced(writer(1, 2, 3, 1), reader(4, 5, 6, 1)), badTokens},
		"writer with reader's token":        {fenced(reader(1, 2, 3, 2), reader(4, 5, 6, 1), writer(7, 8, 9, 2)), badTokens},
		"waiting reader, large token":       {fenced(reader(1, 2, 3, 2), writer(0, 5, 6, 1)), badTokens},
		"waiting reader, small token":       {fenced(writer(1, 2, 3, 2), reader(0, 5, 6, 1)), badTokens},
		"interrupted run":                   {fencedHeader + writer(1, 2, 3, 1) + `{"kind":"interrupt"}`, accepted},
		"tokens fit only in pairs":          {fenced(writer(1, 3, 4, 1), writer(1, 5, 6, 2), writer(1, 2, 2, 3)), badTokens},
		"blank lines":                       {"\n" + fenced(writer(1, 2, 3, 1), " \r\n") + "\n", accepted},
		"stalled machine":                   {fenced(writer(1, 2, 3, 1), `{"kind":"stall"}`+"\n"), accepted},
		"byte-order mark":                   {"\ufeff" + fenced(writer(1, 2, 3, 1)), accepted},
	} {
		if got, reason := checkHistory(strings.NewReader(c.history), hangTimeout); got != c.want {
			t.Errorf("%s: got %q (%s), want %q", name, got, reason, c.want)
		}
	}
}

// An empty, malformed or unsupported history is undecided. The arguments of writer are the call time, grant time, end
// time and token of a hold, followed by JSON fields that override the defaults.
func TestInvalidHistoriesAreUndecided(t *testing.T) {
	good := writer(1, 2, 3, 1)
	for _, c := range []struct{ history, reason string }{
		{"", "no client held"},
		{fenced(), "no client held"},
		{fenced(writer(1, 6, 7, 1, lostWithExpiry(6))), "no client held"},
		{fencedHeader + good, "truncated"},
		{fenced(good) + `{"kind":`, "line 4: unexpected end"},
		{fenced(good) + strings.Repeat(" ", maxLineSize), "too long"},
		{`{"version":2,"tokens":true}`, "expected a version 1 history header"},
		{`{"version":1}`, "expected a version 1 history header"},
		{fenced(good, writer(4, 5, 6, 2, `"kind":"force-unlock"`)), `line 3: unsupported record kind "force-unlock"`},
		{fenced(good, writer(4, 5, 6, 2, `"mode":"permit"`)), `lock mode "permit"`},
		{fenced(good, writer(4, 5, 6, 2, `"how":"forced"`)), `unsupported value "forced"`},
		{fenced(good, writer(4, 5, 6, 2, `"name":""`)), "no name"},
		{fenced(good, writer(4, 5, 6, 2, lostWithExpiry(0))), "no expiry"},
		{fenced(good, writer(5, 4, 6, 2)), "returns before"},
		{fenced(good, writer(4, 6, 5, 2)), "end time is before"},
	} {
		got, reason := checkHistory(strings.NewReader(c.history), hangTimeout)
		if got != undecided || !strings.Contains(reason, c.reason) {
			t.Errorf("got %q (%s), want %q (%s)", got, reason, undecided, c.reason)
		}
	}
}

// The command exits with 0 for an accepted history, 1 for a rejected history, and 2 if it is undecided or misused. The
// arguments of writer and reader are the call time, grant time, end time and token of a hold.
func TestCommand(t *testing.T) {
	good := fenced(writer(1, 2, 3, 1))
	// To reject this history, Porcupine would have to try every subset of the readers, which share a moment with the writer.
	endless := fenced(strings.Repeat(reader(1, 2, 9, 1), 64), writer(1, 2, 5, 2))
	for _, c := range []struct {
		args, history string
		status        int
		output        string
	}{
		{"", good, 0, "accepted"},
		{"", fenced(writer(7, 8, 9, 3), writer(3, 4, 5, 2), writer(1, 2, 6, 1)), 1, "excludes the acquisition on line 3, granted at 4ns"},
		{"", fenced(writer(1, 2, 3, 0)), 1, "tokens do not rise"},
		{"", "", 2, "undecided"},
		{"-timeout 1ms", endless, 2, `undecided: "a": Porcupine did not finish`},
		{"-timeout 0", good, 2, "usage"},
		{"-unknown", good, 2, "usage"},
		{"history.jsonl", good, 2, "usage"},
	} {
		var output strings.Builder
		status := run(strings.Fields(c.args), strings.NewReader(c.history), &output, &output)
		if status != c.status || !strings.Contains(output.String(), c.output) {
			t.Errorf("judge %s: got %d and %q, want %d and %q", c.args, status, &output, c.status, c.output)
		}
	}
}

// The command must not import this project's packages, or it could share a bug with the checkers that it verifies.
func TestJudgeImportsOnlyPorcupine(t *testing.T) {
	output, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").Output()
	require.NoError(t, err)
	want := []string{"github.com/anishathalye/porcupine", "github.com/quorumlock/redlock/judge"}
	if got := strings.Fields(string(output)); !slices.Equal(got, want) {
		t.Errorf("the judge is built from %v, want %v", got, want)
	}
}
