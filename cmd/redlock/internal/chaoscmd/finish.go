package chaoscmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// finish prints the result, writes the report, and returns the exit status.
func (s *session) finish(streams cli.Streams, reportDir string) int {
	fmt.Fprint(s.stdout, "\n"+s.report.Text())
	if err := streams.OutputError(); err != nil {
		// The command will not exit with 0, so the report must not pass either.
		s.addCouldNotRun("printing the result", err)
	}
	if err := report.Write(reportDir, s.report); err != nil {
		return streams.Failf(cli.ExitNoResult, "%v", err)
	}
	fmt.Fprintf(s.stdout, "report: %s\nto repeat the run: %s\n",
		display.Printable(filepath.Join(reportDir, report.HTML)), display.Printable(s.report.Command))
	switch verdict, _ := s.report.Judge(); verdict {
	case report.OK:
		return cli.ExitOK
	case report.Violated:
		return cli.ExitFailure
	}
	return cli.ExitNoResult
}

// finishWithoutResults ends a session in which no tier ran. It still writes the report, so that CI shows the reason.
func (s *session) finishWithoutResults(streams cli.Streams, reportDir string) int {
	message := "no tests were run"
	if s.couldNotRunErr != nil {
		message += ": " + s.couldNotRunErr.Error()
	}
	if err := report.Write(reportDir, s.report); err != nil {
		message += "; " + err.Error()
	}
	return streams.Failf(cli.ExitNoResult, "%s", message)
}

// redact hides the arguments that contain a password, as the output streams do. CI systems publish the report, and a
// mistake on the command line can put a URL in the place of a file name.
func redact(text string) string {
	var redacted strings.Builder
	fmt.Fprint(display.Redacting(&redacted, os.Args[1:]), text)
	return redacted.String()
}
