package fault

import (
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf16"
)

// plainText normalises line ends and removes all byte-order marks. Concatenated files have such marks in the middle
// too.
var plainText = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n")

// linesOf returns the lines of a plan, whichever editor or shell has saved it.
func linesOf(text string) []string {
	return strings.Split(plainText.Replace(toUTF8(text)), "\n")
}

// toUTF8 decodes a text that begins with a byte-order mark of UTF-16, as the redirections of Windows PowerShell
// write it. It returns any other text as it is.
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

// cutField splits a line into the name of a field and its value. Any white space may separate them.
func cutField(line string) (name, value string) {
	line = strings.TrimSpace(line)
	end := strings.IndexFunc(line, unicode.IsSpace)
	if end < 0 {
		return line, ""
	}
	return line[:end], strings.TrimSpace(line[end:])
}
