package padding

import "testing"

func TestDescribe(t *testing.T) {
	for value, want := range map[string]string{
		"":              "",
		"shop:":         "",
		"my shop's #1":  "contains a comment",
		"my shop's#1;":  "",
		"bytes\xfd":     "",
		"shop:\r":       `ends with "\r"`,
		"shop: ":        `ends with " "`,
		"shop:\u00a0":   `ends with "\u00a0"`,
		"\ufeffshop:":   `begins with "\ufeff"`,
		"'shop:'":       `begins with "'"`,
		"shop:\nTTL=10": "contains a line break",
	} {
		if got := Describe(value); got != want {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}
