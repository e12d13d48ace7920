package fault

import (
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf16"
)

// plainText normalises line endings and removes all byte-order marks, including those in the middle of concatenated
// files.
var plainText = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n")

// splitLines splits a plan into lines. It accepts every supported encoding and line ending.
func splitLines(text string) []string {
	return strings.Split(plainText.Replace(toUTF8(text)), "\n")
}

// toUTF8 decodes text that starts with a UTF-16 byte-order mark, which output redirection in Windows PowerShell
// produces. It returns any other text unchanged.
func toUTF8(text string) string {
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(text, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"):
		order = binary.BigEndian
	default:
		return text
	}
	var units []uint16
	for rest := []byte(text); len(rest) >= 2; rest = rest[2:] {
		units = append(units, order.Uint16(rest))
	}
	return string(utf16.Decode(units))
}

// cutField splits a line into the name of a field and its value. Any whitespace may separate them.
func cutField(line string) (name, value string) {
	line = strings.TrimSpace(line)
	end := strings.IndexFunc(line, unicode.IsSpace)
	if end < 0 {
		return line, ""
	}
	return line[:end], strings.TrimSpace(line[end:])
}
