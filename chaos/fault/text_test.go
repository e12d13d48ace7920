package fault

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

func encodeUTF16(order binary.AppendByteOrder, text string) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		encoded = order.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

func TestParsePlanAcceptsEncodingsAndWhitespace(t *testing.T) {
	plan := Generate(basePlan(1), []Kind{KillEmpty, Pause}, withFailpoints).WithRates().String()
	windows := strings.ReplaceAll("# Größe\n"+plan, "\n", "\r\n")
	for form, text := range map[string]string{
		"byte-order mark":       "\ufeff" + plan,
		"joined files":          "\ufeff# why\n\ufeff" + plan,
		"tabs":                  strings.ReplaceAll(plan, " ", "\t"),
		"columns":               strings.ReplaceAll(plan, " ", " \t "),
		"no-break spaces":       strings.ReplaceAll(plan, " ", "\u00a0"),
		"spaces in a list":      strings.Replace(plan, ",", ", ", 1),
		"CRLF":                  windows,
		"CR":                    strings.ReplaceAll("# why\n"+plan, "\n", "\r"),
		"UTF-16, little-endian": encodeUTF16(binary.LittleEndian, windows),
		"UTF-16, big-endian":    encodeUTF16(binary.BigEndian, windows),
	} {
		if got, err := ParsePlan(text); err != nil || got.String() != plan {
			t.Errorf("%s: %v\n%v", form, err, got)
		}
	}
}

func TestParsePlanErrorsWithUnusualWhitespace(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "the input is empty",
		"\ufeff# only a comment\r\n":     "the input is empty",
		"# why\r\n\r\nnodes\tfive\r\n":   "line 3: nodes",
		"\ufeff# why\r\rnodes\u00a0five": "line 3: nodes",
	} {
		if _, err := ParsePlan(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", text, err, want)
		}
	}
}
