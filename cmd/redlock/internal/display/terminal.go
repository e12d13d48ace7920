package display

import (
	"os"

	"golang.org/x/term"
)

// IsTerminal reports whether a stream is a terminal, where a person is likely to read or type.
func IsTerminal(stream any) bool {
	file, isFile := fileOf(stream)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// fileOf returns the file behind a stream, and false if there is none.
func fileOf(stream any) (*os.File, bool) {
	if redacting, ok := stream.(*redactingWriter); ok {
		stream = redacting.stream
	}
	file, isFile := stream.(*os.File)
	return file, isFile
}

// TerminalSize returns the size of a terminal in characters. Both results are 0 if the stream is
// not a terminal or the size is unknown.
func TerminalSize(stream any) (width, height int) {
	if !IsTerminal(stream) {
		return 0, 0
	}
	file, _ := fileOf(stream)
	width, height, _ = term.GetSize(int(file.Fd()))
	return max(0, width), max(0, height)
}
