package resp

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestFramesOfAnySplit checks that the frames do not depend on how a stream is split into reads.
func TestFramesOfAnySplit(t *testing.T) {
	for _, c := range []struct {
		commands bool
		frames   []string
	}{
		{true, []string{
			"*1\r\n$4\r\nPING\r\n", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n*1\r\n", "PING\r\n", "\r\n", "PING a\n",
			"*0\r\n", "*-1\r\n", "*2\r\n$3\r\nGET\r\n$0\r\n\r\n",
		}},
		{false, []string{
			"+OK\r\n", "-ERR x\r\n", ":12\r\n", "$-1\r\n", "$0\r\n\r\n", "$4\r\n\r\n+O\r\n", "*-1\r\n", "*0\r\n",
			"*2\r\n*1\r\n:1\r\n$1\r\na\r\n", "%1\r\n+k\r\n*2\r\n:1\r\n:2\r\n", "~1\r\n#t\r\n", ">2\r\n$1\r\na\r\n_\r\n",
			"|1\r\n+ttl\r\n:1\r\n*1\r\n,1.5\r\n", "=5\r\ntxt:a\r\n", "(123\r\n", "!3\r\nERR\r\n",
		}},
	} {
		stream := strings.Join(c.frames, "")
		for first := range len(stream) {
			for _, second := range []int{first, (first + len(stream)) / 2, len(stream)} {
				f := &Framer{ReadsCommands: c.commands}
				var got []string
				for _, piece := range []string{stream[:first], stream[first:second], stream[second:]} {
					frames, err := f.Add([]byte(piece))
					if err != nil {
						t.Fatalf("cut at %d and %d: %v", first, second, err)
					}
					for _, frame := range frames {
						got = append(got, string(frame))
					}
				}
				if !slices.Equal(got, c.frames) || len(f.Unframed) > 0 {
					t.Fatalf("cut at %d and %d: got %q, rest %q", first, second, got, f.Unframed)
				}
			}
		}
	}
}

func TestStreamsThatAreNotRESP(t *testing.T) {
	for _, c := range []struct {
		commands bool
		stream   string
	}{
		{true, "*1\r\n:1\r\n"}, {true, "*x\r\n"}, {true, "*1\r\n*1\r\n$1\r\na\r\n"},
		{true, strings.Repeat("x", maxLineLength)}, {false, "HTTP/1.1 200\r\n"}, {false, "$?\r\n"}, {false, "*9999999999\r\n"},
	} {
		f := &Framer{ReadsCommands: c.commands}
		if _, err := f.Add([]byte("+OK\r\n" + c.stream)); !errors.Is(err, errNotRESP) {
			t.Errorf("%.20q: got %v", c.stream, err)
		}
		if string(f.Unframed) != c.stream {
			t.Errorf("the rest must be kept to be forwarded: %.20q", f.Unframed)
		}
	}
}

func TestWords(t *testing.T) {
	for frame, wanted := range map[string][]string{
		"*2\r\n$3\r\nGET\r\n$0\r\n\r\n":              {"GET", ""},
		"*2\r\n$3\r\nGET\r\n$4\r\n$1\r\n\r\n":        {"GET", "$1\r\n"},
		"*1\r\n$0\r\n\r\n":                           {""},
		"set  a \"b\"\r\n":                           {"set", "a", "\"b\""},
		"\r\n":                                       nil,
		"*0\r\n":                                     nil,
		"*3\r\n$1\r\na\r\n$-1\r\n$1\r\nb\r\n":        {"a"},
		"*3\r\n$1\r\na\r\n$99\r\nb\r\n$1\r\nb":       {"a"},
		"*2\r\n$3\r\nGET\r\n$6\r\na\x00\xff b\n\r\n": {"GET", "a\x00\xff b\n"},
	} {
		got := Words([]byte(frame))
		first := ""
		if len(wanted) > 0 {
			first = wanted[0]
		}
		if !slices.Equal(got, wanted) || FirstWord([]byte(frame)) != first {
			t.Errorf("%q: got %q, first %q", frame, got, FirstWord([]byte(frame)))
		}
	}
}
