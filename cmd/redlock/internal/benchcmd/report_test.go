package benchcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

func TestReportTable(t *testing.T) {
	const ms = display.Millis(time.Millisecond)
	r := report{
		Nodes:               []nodeLatency{{Node: "a:1", RTT: ms * 123 / 1000}, {Node: "b:2", RTT: -1}},
		Rows:                []measurement{{Scenario: "one name", PerSecond: 1234, P50: ms, P99: 2 * ms, Max: 1500 * ms}},
		UnconfirmedReleases: 1,
		nodesRunInProcess:   true,
	}
	var out strings.Builder
	r.Print(&display.Page{Out: &out})
	clitest.WantAll(t, out.String(), `^     NODE  ROUND TRIP$`, `^  1  a:1   0\.123 ms$`, `^  2  b:2   no answer$`,
		`PER SECOND  P50   P99   MAX$`, `^  one name  1234        1 ms  2 ms  1500 ms$`,
		`^  1 release not confirmed`, `^  These are embedded nodes`)
}
