package report

import (
	"slices"
	"testing"
)

// The drawing is 1000 pixels wide, and each interval 10.
func TestLabelsOfDoubleGrantsDoNotOverprint(t *testing.T) {
	d := drawing{W: 1000, Doubles: []box{
		{X: 100, W: 10},
		{X: 120, W: 10},
		{X: 120, W: 10},
		{X: 120, W: 10, Y: 50},
		{X: 500, W: 10},
		{X: 980, W: 10},
	}}
	d.labelDoubles()
	var got []float64
	for _, b := range d.Doubles {
		if b.Label != "" {
			got = append(got, b.LabelX)
		}
	}
	if want := []float64{134, 134, 514, 894}; !slices.Equal(got, want) {
		t.Errorf("the labels are at %v, want %v", got, want)
	}
}
