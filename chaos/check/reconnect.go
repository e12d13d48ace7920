package check

import (
	"regexp"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// closedConnection matches the errors of a connection that the other side has closed.
var closedConnection = regexp.MustCompile(`EOF|connection reset|broken pipe`)

// checkReconnect checks liveness (C3): after healthy nodes have closed their idle connections, the next non-blocking
// call for a free lock gets a reply.
func (r run) checkReconnect() Result {
	var found findings
	tries := r.triesAfterClose()
	// In real time a node may miss its timeout just because the machine is busy.
	answersInTime := r.RoundTrip < stage.NodeTimeout(r.plan.TTL)
	for _, try := range tries {
		if try.Outcome == history.Unknown && (answersInTime || failedOnClosedConnection(try)) {
			found.add(NoReconnect, recordList(try),
				"%s was free and the nodes were healthy, but after they closed idle "+
					"connections, a non-blocking call by %s failed at %v: %s",
				try.Name, clientLabel(try), try.Return, try.Text)
		}
	}
	return found.toResult(Result{Name: "reconnect", Claim: C3, Waived: !r.Progress, Checked: len(tries)})
}

// failedOnClosedConnection reports whether a request of the call failed on a closed connection. It ignores nodes that
// are marked as down, because their errors show only the latest failure, and earlier failures may have been timeouts.
func failedOnClosedConnection(call history.Record) bool {
	for nodeError := range strings.SplitSeq(call.Text, "; ") {
		if closedConnection.MatchString(nodeError) && !strings.Contains(nodeError, "marked as down") {
			return true
		}
	}
	return false
}

// triesAfterClose returns the first non-blocking call for each private lock after each Close fault. It omits calls that
// were in progress during such a fault, or while any other fault had an effect.
func (r run) triesAfterClose() (tries []history.Record) {
	if !r.hasPlan || r.plan.Work != fault.LeaderWork {
		return nil
	}
	var closes []interval
	disturbed := []interval{{r.plan.Duration, never}}
	for _, interrupt := range r.recordsOf(history.Interrupt) {
		disturbed = append(disturbed, interval{interrupt.Call - r.plan.TTL, never})
	}
	for rec, f := range r.faults {
		if f.Kind == fault.Close {
			closes = append(closes, interval{rec.Call, rec.Return + 1})
		} else {
			disturbed = append(disturbed, interval{rec.Call, r.recoveredBy(rec, f.Kind)})
		}
	}
	faultFree := outside(append(disturbed, closes...))
	closes = covered(closes, 1)
	// lastCall has the previous call for each name.
	lastCall := make(map[string]history.Record)
	for _, call := range r.recordsOf(history.Hold, history.Try) {
		if !workload.IsPrivate(call.Name) {
			continue
		}
		idle := interval{lastCall[call.Name].Return, call.Call}
		if call.Once && touches(closes, idle) && contains(faultFree, interval{call.Call, call.Return + 1}) {
			tries = append(tries, call)
		}
		lastCall[call.Name] = call
	}
	return tries
}
