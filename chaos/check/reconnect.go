package check

import (
	"regexp"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// closedConnection matches the errors of a connection that the other side has closed.
var closedConnection = regexp.MustCompile(`EOF|connection reset|broken pipe`)

// reconnect checks a part of C3: after healthy nodes have closed their idle connections, the next try of a free name
// gets an answer.
func (r run) reconnect() Result {
	var found findings
	tries := r.triesAfterClose()
	// In real time a node may miss its timeout just because the machine is busy.
	answersInTime := r.RoundTrip < stage.NodeTimeout(r.plan.TTL)
	for _, try := range tries {
		if try.Outcome == history.Unknown && (answersInTime || closedConnection.MatchString(try.Text)) {
			found.add(NoReconnect, about(try),
				"%s was free and the nodes were healthy, but after they closed idle "+
					"connections, a non-blocking call by %s failed at %v: %s",
				try.Name, who(try), try.Return, try.Text)
		}
	}
	return found.into(Result{Name: "reconnect", Claim: C3, Waived: !r.Progress, Checked: len(tries)})
}

// triesAfterClose returns the first try of each private name after each fault Close. It leaves out the tries that were
// under way during such a fault, or while any other fault had an effect.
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
	calm := outside(append(disturbed, closes...))
	closes = covered(closes, 1)
	// lastCall has the previous call for each name.
	lastCall := make(map[string]history.Record)
	for _, call := range r.recordsOf(history.Hold, history.Try) {
		if !workload.IsPrivate(call.Name) {
			continue
		}
		idle := interval{lastCall[call.Name].Return, call.Call}
		if call.Once && touches(closes, idle) && contains(calm, interval{call.Call, call.Return + 1}) {
			tries = append(tries, call)
		}
		lastCall[call.Name] = call
	}
	return tries
}
