package health

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A server that answers but rejects writes is reported as down once. It is reported as recovered when the error has not
// recurred for quietTimeToRecover.
func TestRepeatedReplicaErrorIsReportedOnce(t *testing.T) {
	var reports []error
	r := StatusReporter{Report: func(err error) { reports = append(reports, err) }}
	now := time.Now()
	for range 10 {
		r.RecordReply(&protocol.Request{Op: protocol.OpAcquire}, &protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrReplica}, now)
		now = now.Add(quietTimeToRecover / 2)
		r.RecordAnsweredBatch(now)
	}
	r.RecordDown(io.EOF)
	r.RecordAnsweredBatch(now.Add(quietTimeToRecover))
	if want := []error{nodeerror.ErrReplica, nil}; !slices.Equal(reports, want) {
		t.Errorf("got %v, want %v", reports, want)
	}
}

// A granted CatchUp normally completes a node's catch-up, and is reported as recovery (nil). With ProbeBeforeCopy it
// only asks whether the node is ready for long locks to be copied, so the node still does not vote.
func TestProbeBeforeACopyDoesNotEndTheQuarantine(t *testing.T) {
	var reports []error
	r := StatusReporter{Report: func(err error) { reports = append(reports, err) }}
	granted := protocol.Reply{Vote: quorum.Granted}
	r.RecordCheck(nodeerror.ErrNoValidEpoch, time.Now())

	probe := protocol.CatchUp{LongLockTTL: time.Hour, LongLockStep: protocol.ProbeBeforeCopy}.Request()
	r.RecordReply(&probe, &granted, time.Now())
	if want := []error{nodeerror.ErrDataLost}; !slices.Equal(reports, want) {
		t.Errorf("after the probe: got %v, want %v", reports, want)
	}
	catchUp := protocol.CatchUp{}.Request()
	r.RecordReply(&catchUp, &granted, time.Now())
	if want := []error{nodeerror.ErrDataLost, nil}; !slices.Equal(reports, want) {
		t.Errorf("after the catch-up: got %v, want %v", reports, want)
	}
}

// statusEvents returns the inputs to a StatusReporter, keyed by their names in TestOnlyChangesOfTheStatusAreReported.
func statusEvents(r *StatusReporter) map[string]func() {
	now := time.Unix(1000, 0)
	reply := func(op protocol.Op, vote quorum.Vote, err error) func() {
		return func() { r.RecordReply(&protocol.Request{Op: op}, &protocol.Reply{Vote: vote, Err: err}, now) }
	}
	return map[string]func(){
		"cluster":              func() { r.ManyServers = true },
		"1s":                   func() { now = now.Add(quietTimeToRecover) },
		"2s":                   func() { now = now.Add(2 * time.Second) },
		"30s":                  func() { now = now.Add(30 * time.Second) },
		"write-check":          func() { r.RecordWriteCheck(nil, now) },
		"write-check-full":     func() { r.RecordWriteCheck(errors.New("OOM command not allowed"), now) },
		"check-layout":         func() { r.RecordCheck(nodeerror.ErrLayout, now) },
		"lags":                 func() { r.RecordCheck(nodeerror.ErrReplicaUnconfirmed, now) },
		"batch":                func() { r.RecordAnsweredBatch(now) },
		"unreachable":          func() { r.RecordDown(io.EOF) },
		"timeout":              func() { r.RecordDown(nodeerror.ErrTimeout) },
		"reconnect":            func() { r.RecordReconnect(nil) },
		"reconnect-behind":     func() { r.RecordReconnect(nodeerror.ErrCatchingUp) },
		"check":                func() { r.RecordCheck(nil, now) },
		"check-behind":         func() { r.RecordCheck(nodeerror.ErrCatchingUp, now) },
		"check-quarantine":     func() { r.RecordCheck(nodeerror.ErrDataLost, now) },
		"acquire":              reply(protocol.OpAcquire, quorum.Refused, nil),
		"acquire-replica":      reply(protocol.OpAcquire, quorum.Unknown, nodeerror.ErrReplica),
		"acquire-quarantine":   reply(protocol.OpAcquire, quorum.Unknown, nodeerror.ErrDataLost),
		"acquire-evicts":       reply(protocol.OpAcquire, quorum.Unknown, nodeerror.ErrEvictsUnguarded),
		"acquire-out-of-space": reply(protocol.OpAcquire, quorum.Unknown, errors.New("OOM command not allowed")),
		"extend":               reply(protocol.OpExtend, quorum.Granted, nil),
		"mark":                 reply(protocol.OpMark, quorum.Granted, nil),
		"mark-refused":         reply(protocol.OpMark, quorum.Refused, nil),
		"catchup-refused":      reply(protocol.OpCatchUp, quorum.Refused, nil),
	}
}

// Each key is a sequence of events, where "acquire-replica" is an acquire that fails with ErrReplica and "check" is a
// successful periodic check. "lags" is a periodic check that no replica has confirmed yet. Each value lists the expected
// reports, where "votes" means healthy.
func TestOnlyChangesOfTheStatusAreReported(t *testing.T) {
	for history, wanted := range map[string]string{
		"acquire check batch check-behind":                                          "",
		"unreachable timeout acquire-replica acquire-replica":                       "down replica",
		"unreachable reconnect unreachable":                                         "down votes down",
		"unreachable reconnect-behind check":                                        "down quarantine votes",
		"acquire-quarantine acquire-quarantine check-quarantine":                    "quarantine",
		"acquire-evicts acquire acquire":                                            "down votes",
		"check-quarantine acquire-replica acquire-quarantine":                       "quarantine replica quarantine",
		"check-quarantine extend mark-refused catchup-refused":                      "quarantine",
		"check-quarantine acquire-out-of-space check-behind batch":                  "quarantine",
		"check-quarantine mark":                                                     "quarantine votes",
		"acquire-replica acquire":                                                   "replica votes",
		"acquire-replica check check-quarantine batch":                              "replica",
		"acquire-replica check-behind 1s batch":                                     "replica quarantine",
		"check-quarantine acquire-replica check 1s batch":                           "quarantine replica votes",
		"cluster acquire-replica acquire":                                           "replica",
		"cluster acquire-replica acquire 1s batch":                                  "replica votes",
		"check-layout check-layout check":                                           "down votes",
		"check-layout check-quarantine check-quarantine check":                      "down quarantine votes",
		"check-quarantine check-layout check-layout":                                "quarantine down",
		"lags 2s lags check 2s lags 2s lags":                                        "",
		"lags 2s lags 2s lags 1s lags lags check":                                   "quarantine votes",
		"lags 30s lags 30s lags":                                                    "",
		"check-quarantine 2s lags 2s lags mark 1s lags":                             "quarantine votes",
		"write-check-full write-check batch 30s write-check-full write-check batch": "down votes down votes",
		"write-check batch":                                                         "",
		"write-check-full write-check-full write-check batch":                       "down votes",
		"write-check-full acquire check 1s batch reconnect":                         "down",
		"write-check-full check-quarantine write-check batch":                       "down quarantine",
		"cluster acquire-evicts acquire":                                            "down votes",
	} {
		var reports []string
		r := StatusReporter{Report: func(err error) { reports = append(reports, kindOfStatus(err)) }}
		events := statusEvents(&r)
		for name := range strings.FieldsSeq(history) {
			events[name]()
		}
		if got := strings.Join(reports, " "); got != wanted {
			t.Errorf("%s: got %q, want %q", history, got, wanted)
		}
	}
}

func kindOfStatus(err error) string {
	switch {
	case err == nil:
		return "votes"
	case errors.Is(err, nodeerror.ErrQuarantine):
		return "quarantine"
	case err == nodeerror.ErrReplica:
		return "replica"
	}
	return "down"
}
