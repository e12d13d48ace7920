package quorum_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

var update = flag.Bool("update", false, "write what the transcripts now print back to testdata")

// TestTranscripts replays testdata/*.txt. A line that starts with ">" is a
// command, the lines below it are what it prints, "#" starts a comment:
//
//	> round n=5 ttl=10s drift=102ms
//	> 3ms 0 granted      time since t0, node, vote
//	> 5ms abandon
//
// A round's line shows one letter per node: granted, refused, unknown, or a
// dot for pending; then the outcome.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			raw, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.ReplaceAll(string(raw), "\r\n", "\n") // a checkout may convert
			got := replay(t, want)
			if got != want && (!*update || os.WriteFile(file, []byte(got), 0o644) != nil) {
				t.Errorf("it prints this now (to accept: go test ./quorum -run Transcripts -update):\n%s", got)
			}
		})
	}
}

// replay runs the commands of a transcript, and returns the transcript with their present output.
func replay(t *testing.T, transcript string) string {
	duration := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	var out strings.Builder
	var round *quorum.Round
	var n int
	for line := range strings.Lines(transcript) {
		if !strings.ContainsAny(line[:1], ">#\n") {
			continue
		}
		out.WriteString(line)
		is := func(format string, args ...any) bool {
			_, err := fmt.Sscanf(line, format, args...)
			return err == nil
		}
		var ttl, drift, at, vote string
		var node int
		switch {
		case line[0] != '>':
		case is("> round n=%d ttl=%s drift=%s", &n, &ttl, &drift):
			round = quorum.NewRound(n, t0, duration(ttl), duration(drift))
			fmt.Fprintf(&out, "valid until %v, %d of %d win\n", round.Until().Sub(t0), quorum.Majority(n), n)
		case is("> %s abandon", &at):
			show(&out, round, n, round.Abandon())
		case is("> %s %d %s", &at, &node, &vote):
			v := answers[slices.IndexFunc(answers, func(v quorum.Vote) bool { return v.String() == vote })]
			show(&out, round, n, round.Reply(node, v, t0.Add(duration(at))))
		default:
			t.Fatalf("no such command: %s", line)
		}
	}
	return out.String()
}

// show prints a round, and below it what a step has changed.
func show(out *strings.Builder, round *quorum.Round, n int, step quorum.Step) {
	for i := range n {
		out.WriteByte(".gru"[round.Vote(i)])
	}
	fmt.Fprint(out, " ", round.Outcome())
	if step.Decided {
		out.WriteString(", decided now")
	}
	out.WriteByte('\n')
	if len(step.Release) > 0 {
		fmt.Fprintln(out, "release", strings.Trim(fmt.Sprint(step.Release), "[]"))
	}
}
