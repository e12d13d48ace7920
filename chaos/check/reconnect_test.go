package check

import (
	"io"
	"testing"
	"time"

	nodehealth "github.com/quorumlock/redlock/internal/redis/transport/health"
)

// On a busy machine, two timeouts and one closed connection mark a node as down, and later calls report only the closed
// connection. In real time, the checker must therefore blame only a call that found a connection closed itself.
func TestReconnectIgnoresNodesMarkedAsDownInRealTime(t *testing.T) {
	const (
		realRoundTrip = 2500 * time.Millisecond
		failedCall    = "plan work leader\nfault 1s 1s nodes=1,2,3 : 1s node 1,2,3 close\n" +
			"try 1100 1101 name=chaos/private/4 once=true outcome=unknown : redlock: no quorum; "
		closed   = "node a: EOF"
		timedOut = "node b: no answer within the node timeout"
	)
	var breaker nodehealth.Breaker
	breaker.SetCause(io.EOF, false)
	markedDown := "node c: " + breaker.Err().Error()

	tests := []struct {
		name       string
		roundTrip  time.Duration
		nodeErrors string
		want       Kind
	}{
		{"real time, closed", realRoundTrip, closed, NoReconnect},
		{"real time, timed out", realRoundTrip, timedOut, ""},
		{"real time, marked as down", realRoundTrip, markedDown, ""},
		{"real time, closed listed last", realRoundTrip, markedDown + "; " + closed, NoReconnect},
		{"real time, closed listed first", realRoundTrip, closed + "; " + markedDown, NoReconnect},
		{"simulated time, timed out", simulatedRoundTrip, timedOut, NoReconnect},
		{"simulated time, marked as down", simulatedRoundTrip, markedDown, NoReconnect},
	}
	for _, test := range tests {
		header, records := mustParseHistory(t, failedCall+test.nodeErrors)
		header.RoundTrip = test.roundTrip
		if got := findingCounts(t, Records(header, records, Tally{}).Result("reconnect")); got != string(test.want) {
			t.Errorf("%s: found %q, want %q", test.name, got, test.want)
		}
	}
}
