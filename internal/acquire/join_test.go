package acquire

import "testing"

func TestSetMovesBackAtOnceButOnOnlyAfterFourRefusals(t *testing.T) {
	parts := []*setPart{{names: []string{"a"}}, {names: []string{"b"}}, {names: []string{"c"}}}
	order := partOrder{sorted: parts}
	steps := []struct {
		refusedBy int
		times     int
		want      string
	}{
		{refusedBy: 2, times: 3, want: "abc"},
		{refusedBy: 2, times: 1, want: "cab"},
		{refusedBy: 1, times: 1, want: "bac"},
		{refusedBy: 0, times: 1, want: "abc"},
		{refusedBy: 1, times: 3, want: "abc"},
		{refusedBy: 1, times: 1, want: "bac"},
	}
	for i, step := range steps {
		for range step.times {
			order.recordRefusal(parts[step.refusedBy])
		}
		got := ""
		for _, part := range order.next() {
			got += part.names[0]
		}
		if got != step.want {
			t.Fatalf("after step %d the order is %s, want %s", i, got, step.want)
		}
	}
}
