package report

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

func held(client int, from, to time.Duration) history.Record {
	return history.Record{Kind: history.Hold, Client: client, Name: "a", Call: from, Return: from, End: to, How: history.Released}
}

func TestWorst(t *testing.T) {
	calm := []history.Record{held(1, 10*ms, 20*ms), held(2, 20*ms, 9000*ms)}
	faults := calm
	for _, at := range []time.Duration{1000, 5000, 5300, 5600, 5900, 8000} {
		faults = append(faults, history.Record{Kind: history.Fault, Call: at * ms})
	}
	twice := append(faults, held(3, 8900*ms, 8950*ms))
	for name, c := range map[string]struct {
		records  []history.Record
		marks    []Mark
		from, to time.Duration
		why      string
	}{
		"calm":             {calm, nil, 0, 1000 * ms, "no fault"},
		"faults":           {faults, nil, 4950 * ms, 5950 * ms, "most faults meet: 3"},
		"two holders":      {twice, nil, 8000 * ms, 9000 * ms, "client 2 and client 3 both believed in a for 50 ms"},
		"a mark before it": {twice, []Mark{{From: 7000 * ms, To: 7000 * ms, Text: "a stale write"}}, 6500 * ms, 7500 * ms, "a stale write"},
		"at the beginning": {calm, []Mark{{From: ms}}, 0, 1000 * ms, ""},
		"nothing":          {nil, nil, 0, 1000 * ms, "no fault"},
	} {
		w, why := Worst(c.records, c.marks, time.Second)
		if w != (Window{c.from, c.to}) || !strings.Contains(why, c.why) {
			t.Errorf("%s: %v, %s; want %v to %v, %s", name, w, why, c.from, c.to, c.why)
		}
	}
}

// Each kind of fault has a look of its own, or one that it shares.
func TestLooks(t *testing.T) {
	for _, kind := range fault.Kinds() {
		if looks[kind] == "" {
			t.Errorf("%s has none", kind)
		}
	}
}

// Tokens leave out what all have in common, never so much that they mislead.
func TestTokens(t *testing.T) {
	for want, tokens := range map[string][2]uint64{
		"…123 …456":                     {17950000000123, 17950000000456},
		"17950000000123 27950000000456": {17950000000123, 27950000000456},
		"8 12":                          {8, 12},
		"99999 100000":                  {99999, 100000},
	} {
		a, b := held(1, 100*ms, 300*ms), held(2, 400*ms, 600*ms)
		a.Token, b.Token = tokens[0], tokens[1]
		d := Timeline{Window: Window{0, time.Second}, Records: []history.Record{a, b}}.draw("t", 9)
		if got := d.Holds[0].Label + " " + d.Holds[1].Label; got != want {
			t.Errorf("%v: %s, want %s", tokens, got, want)
		}
	}
}

func TestRuler(t *testing.T) {
	for w, want := range map[Window]string{
		{0, 1000 * ms}:           "0 s 0.1 s 0.2 s 0.3 s 0.4 s 0.5 s 0.6 s 0.7 s 0.8 s 0.9 s 1 s",
		{7 * ms, 12 * ms}:        "0.007 s 0.0075 s 0.008 s 0.0085 s 0.009 s 0.0095 s 0.01 s 0.0105 s 0.011 s 0.0115 s 0.012 s",
		{30 * time.Second, 41e9}: "30 s 31 s 32 s 33 s 34 s 35 s 36 s 37 s 38 s 39 s 40 s 41 s",
		{5, 5}:                   "0.000000005 s 0.000000006 s", // not drawn without end
	} {
		var got []string
		for _, tick := range (Timeline{Window: w}).draw("t", 9).Ticks {
			got = append(got, tick.Label)
		}
		if all := strings.Join(got, " "); all != want {
			t.Errorf("%v: %s, want %s", w, all, want)
		}
	}
}
