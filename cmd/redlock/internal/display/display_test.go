package display

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestPrintable(t *testing.T) {
	// The text has C0 controls, DEL, C1 controls, line separators and bidirectional controls.
	const controls = "\a\b\t\r\x1b\x7f\u0085\u009b\u2028\u2029\u061c\u200f\u202e\u2066"
	for text, want := range map[string]string{
		"a" + controls + "\nb": "a" + strings.Repeat(" ", utf8.RuneCountInString(controls)+1) + "b",
		"a\x9b2J":              "a\ufffd2J",
		"größe 锁 שלום 👩\u200d💻 \\n": "größe 锁 שלום 👩\u200d💻 \\n",
	} {
		if got := Printable(text); got != want {
			t.Errorf("Printable(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestNumbers(t *testing.T) {
	got := strings.Join([]string{
		Duration(0), Duration(1500 * time.Microsecond), Duration(12*time.Millisecond + 1),
		Duration(1310 * time.Millisecond), Duration(90 * time.Second),
		Number(0), Number(999), Number(1000), Number(1234567),
	}, " ")
	if want := "0.0ms 1.5ms 12ms 1.31s 1m30s 0 999 1,000 1,234,567"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
