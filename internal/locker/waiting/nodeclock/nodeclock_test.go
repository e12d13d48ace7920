package nodeclock

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	ms     = time.Millisecond
	maxAge = time.Second
	// With this drift, two clocks may disagree by 3 ms about 100 ms.
	drift = 0.01
)

// local returns a local time, and micros the same time as a node with the right time reports it.
func local(d time.Duration) time.Time { return time.Unix(1000, 0).Add(d) }
func micros(d time.Duration) uint64   { return uint64(local(d).UnixMicro()) }

// reading says how far ahead a node's clock appeared to a poll that started at the given time.
type reading struct {
	node      int
	at, ahead time.Duration
}

func estimatorAfter(readings ...reading) *Estimator {
	e := NewEstimator(local(-time.Hour), 3, maxAge, drift)
	for _, r := range readings {
		e.Record(r.node, local(r.at), micros(r.at+r.ahead))
	}
	return &e
}

// A ticket orders a call in the nodes' queues. Each reading is {node, start of the poll, offset of the node's clock}.
func TestTicketIsTheArrivalByTheMedianClock(t *testing.T) {
	const arrival = 2 * maxAge
	tests := []struct {
		name     string
		readings []reading
		want     uint64
	}{
		{"three clocks", []reading{{0, arrival, 9 * ms}, {1, arrival, ms}, {2, arrival, 5 * ms}}, micros(arrival + 5*ms)},
		{"an unread clock counts as the latest", []reading{{0, arrival, 9 * ms}, {1, arrival, ms}}, micros(arrival + 9*ms)},
		{"an unresponsive node keeps its offset", []reading{{0, arrival, 9 * ms}, {1, arrival, ms}, {2, 0, 5 * ms}}, micros(arrival + 5*ms)},
		{"a minority gives no ticket", []reading{{0, arrival, 0}}, 0},
		{"a reading counts up to its maximum age", []reading{{0, arrival, 0}, {1, maxAge, 0}}, micros(arrival)},
		{"an older one does not", []reading{{0, arrival, 0}, {1, maxAge - ms, 0}}, 0},
		{
			"the quickest recent poll counts",
			[]reading{{0, arrival, 0}, {1, maxAge, 9 * ms}, {1, maxAge + ms, 3 * ms}, {1, arrival, 7 * ms}},
			micros(arrival + 3*ms),
		},
		{"a clock that was set forward", []reading{{0, arrival, 0}, {1, 0, 0}, {1, arrival, time.Hour}}, micros(arrival + time.Hour)},
	}
	for _, test := range tests {
		if got := estimatorAfter(test.readings...).Ticket(local(arrival)); got != test.want {
			t.Errorf("%s: the ticket is %d, want %d", test.name, got, test.want)
		}
	}
}

// A ticket is a call's arrival time by the nodes' clocks, or 0 if unknown. The call arrived at time 0, and after 100 ms
// drift explains an error of up to 3 ms.
func TestTicketIsCorrectedOnlyIfItIsLaterThanDriftExplains(t *testing.T) {
	e := estimatorAfter(reading{node: 0}, reading{node: 1})
	for ticket, want := range map[uint64]uint64{
		0:                micros(0),
		micros(-50 * ms): micros(-50 * ms),
		micros(3 * ms):   micros(3 * ms),
		micros(3*ms) + 1: micros(0),
	} {
		if got := e.CorrectedTicket(local(100*ms), ticket, local(0)); got != want {
			t.Errorf("%d becomes %d, want %d", ticket, got, want)
		}
	}
	if late := e.Lateness(micros(-50*ms), local(0)); late != 0 {
		t.Errorf("an early ticket is %v late", late)
	}
	if got := estimatorAfter().CorrectedTicket(local(0), micros(0), local(0)); got != micros(0) {
		t.Errorf("without readings the ticket becomes %d", got)
	}
}

// poll is a poll that is answered immediately, with the node's time and the holder of the key.
type poll struct {
	at, nodeTime time.Duration
	holder       string
}

// In each case the queue entry is created at 0 s, and the message about the handoff arrives at 300 ms.
func TestValidityNeverStartsAfterTheHandoff(t *testing.T) {
	const us = time.Microsecond
	onTime := poll{100 * ms, 100 * ms, "old"}
	tests := []struct {
		name     string
		polls    []poll
		handedAt time.Duration
		isPermit bool
		want     time.Time
	}{
		{"without a poll", nil, 250 * ms, false, local(0)},
		{"after a poll", []poll{onTime}, 250 * ms, false, local(100 * ms)},
		{"in the microsecond of a poll", []poll{onTime}, 100 * ms, false, local(100 * ms)},
		{"before a poll that has found the value", []poll{{100 * ms, 100 * ms, "new"}}, 60 * ms, false, local(60 * ms)},
		{"before a poll that has found another value", []poll{onTime}, 100*ms - us, false, time.Time{}},
		{"before a poll that reports no holders", []poll{{100 * ms, 100 * ms, ""}}, 60 * ms, true, local(60 * ms)},
		{"after a poll from before the entry", []poll{{-ms, -ms, "old"}}, 250 * ms, false, local(0)},
		{"on a clock that drifts ahead", []poll{onTime}, 304 * ms, false, local(100 * ms)},
		{"on a clock that was set forward", []poll{onTime}, 304*ms + us, false, local(0)},
		{"on a clock that drifts behind", []poll{onTime, {200 * ms, 197 * ms, "old"}}, 250 * ms, false, local(200 * ms)},
		{"on a clock that was set back", []poll{onTime, {200 * ms, 197*ms - us, "old"}}, 250 * ms, false, local(0)},
		{"on a clock that was set back two polls ago", []poll{onTime, {150 * ms, 0, "old"}, {200 * ms, 50 * ms, "old"}}, 99 * ms, false, local(0)},
		{"on a clock that was set back before the entry", []poll{{-9 * ms, time.Hour, ""}, {-ms, -ms, ""}, onTime}, 250 * ms, false, local(100 * ms)},
	}
	for _, test := range tests {
		e := estimatorAfter()
		var sample Sample
		for _, p := range test.polls {
			sample = e.NextSample(local(p.at), sample, local(p.at), &protocol.Reply{Now: micros(p.nodeTime), Holder: p.holder})
		}
		handoff := Handoff{Value: "new", NodeMicros: micros(test.handedAt), TTL: time.Second, IsPermit: test.isPermit, EntryCreated: local(0)}
		if got := e.ValidFrom(local(300*ms), sample, handoff); !got.Equal(test.want) {
			t.Errorf("%s: valid from %v, want %v", test.name, got, test.want)
		}
	}
}

// Slow replies can hide that a node's clock was set back. If a large step is possible, the validity of a handed-off key
// counts from the creation of the queue entry (0) instead of the last poll.
func TestValidityAllowsForAStepThatRepliesCannotShow(t *testing.T) {
	type poll struct{ start, repliedAt, nodeTime time.Duration }
	for name, test := range map[string]struct {
		polls []poll
		want  time.Duration
	}{
		"a slow reply and no step":       {[]poll{{0, ms, 0}, {100 * ms, 900 * ms, 100 * ms}, {900 * ms, 901 * ms, 900 * ms}}, 900 * ms},
		"one step":                       {[]poll{{0, ms, 0}, {100 * ms, 900 * ms, 100 * ms}, {900 * ms, 901 * ms, 400 * ms}}, 0},
		"two small steps":                {[]poll{{0, 400 * ms, 0}, {400 * ms, 800 * ms, 100 * ms}, {800 * ms, 801 * ms, 200 * ms}}, 0},
		"a step that drift makes up for": {[]poll{{0, ms, 0}, {time.Minute, time.Minute, time.Minute}}, 0},
		"a step before the entry":        {[]poll{{-900 * ms, -ms, -900 * ms}, {-ms, -ms, -800 * ms}, {900 * ms, 901 * ms, 101 * ms}}, 900 * ms},
		"a late first reply":             {[]poll{{500 * ms, 501 * ms, 0}, {900 * ms, 901 * ms, 400 * ms}}, 0},
	} {
		e := estimatorAfter()
		var sample Sample
		for _, p := range test.polls {
			sample = e.NextSample(local(p.repliedAt), sample, local(p.start), &protocol.Reply{Now: micros(p.nodeTime)})
		}
		handoff := Handoff{Value: "new", NodeMicros: sample.NodeMicros + 1, TTL: time.Second, EntryCreated: local(0)}
		if got := e.ValidFrom(sample.repliedAt, sample, handoff); !got.Equal(local(test.want)) {
			t.Errorf("%s: valid from %v, want %v", name, got, local(test.want))
		}
	}
}
