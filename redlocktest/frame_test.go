package redlocktest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
)

// However a stream is torn on its way, the frames are the same.
func TestFramesOfAnySplit(t *testing.T) {
	for _, c := range []struct {
		requests bool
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
				f := &framer{requests: c.requests}
				var got []string
				for _, piece := range []string{stream[:first], stream[first:second], stream[second:]} {
					frames, err := f.add([]byte(piece))
					if err != nil {
						t.Fatalf("cut at %d and %d: %v", first, second, err)
					}
					for _, frame := range frames {
						got = append(got, string(frame))
					}
				}
				if !slices.Equal(got, c.frames) || len(f.rest) > 0 {
					t.Fatalf("cut at %d and %d: got %q, rest %q", first, second, got, f.rest)
				}
			}
		}
	}
}

func TestForeignStreams(t *testing.T) {
	for _, c := range []struct {
		requests bool
		stream   string
	}{
		{true, "*1\r\n:1\r\n"}, {true, "*x\r\n"}, {true, "*1\r\n*1\r\n$1\r\na\r\n"},
		{true, strings.Repeat("x", maxHeader)}, {false, "HTTP/1.1 200\r\n"}, {false, "$?\r\n"}, {false, "*9999999999\r\n"},
	} {
		f := &framer{requests: c.requests}
		if _, err := f.add([]byte("+OK\r\n" + c.stream)); !errors.Is(err, errForeign) {
			t.Errorf("%.20q: got %v", c.stream, err)
		}
		if string(f.rest) != c.stream {
			t.Errorf("the rest must be kept to be forwarded: %.20q", f.rest)
		}
	}
}

// What the tap is not asked about keeps its place between what it passes.
func TestTappedStreamKeepsItsOrder(t *testing.T) {
	client, far := net.Pipe()
	node, near := net.Pipe()
	w, asked := (&Node{owned: &owned{}}).newWire(true), 0
	w.tap = func(Command) Action { asked++; return Action{} }
	defer w.hangUp()
	must(t, w.connect(far, func() (net.Conn, error) { return near, nil }))
	passes := func(from, to net.Conn, text string) {
		go io.WriteString(from, text)
		must(t, expect(to, text))
	}
	passes(client, node, "PING\r\n\r\nPING\r\n")
	passes(node, client, ">1\r\n$1\r\na\r\n+PONG\r\n>1\r\n$1\r\nb\r\n+PONG\r\n>1\r\n$1\r\nc\r\n")
	if asked != 4 {
		t.Fatalf("asked %d times", asked)
	}
}

// A client's own handshake and a pipeline of several parcels: each reply belongs to its command.
func TestTapPairsAPipeline(t *testing.T) {
	on(t, "network Tapped", func(s *stage) {
		var sent, answered []string
		for i := 1; i <= 500; i++ {
			sent = append(sent, fmt.Sprint("RPUSH list ", i))
			answered = append(answered, fmt.Sprintf("RPUSH list %d :%d", i, i))
		}
		s.play("client PING", "tap all", "client "+strings.Join(sent, " | ")+" => 500")
		for point, want := range [][]string{BeforeSend: sent, BeforeReply: answered} {
			s.mu.Lock()
			if !slices.EqualFunc(s.seen[point], want, strings.HasSuffix) {
				s.Errorf("%v: %q", Point(point), s.seen[point])
			}
			s.mu.Unlock()
		}
	})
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
		got := words([]byte(frame))
		first := ""
		if len(wanted) > 0 {
			first = wanted[0]
		}
		if !slices.Equal(got, wanted) || firstWord([]byte(frame)) != first {
			t.Errorf("%q: got %q, first %q", frame, got, firstWord([]byte(frame)))
		}
	}
}
