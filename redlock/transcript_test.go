package redlock_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	. "github.com/quorumlock/redlock/redlock"
)

var update = flag.Bool("update", false, "write the transcripts anew")

// The transcripts in testdata/waiting show all messages while one client waits for
// another, on three nodes that are 1, 2 and 3 ms away. A line that begins with ">" is an
// action of a client, or something that happens to a node. The lines below it are the
// result. -update writes the transcripts again: check the differences.
func TestWaitingTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/waiting/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no transcripts: ", err)
	}
	each(t, scripted(3), files, func(c *client, file string) {
		want, err := os.ReadFile(file)
		c.ok(err)
		if got := newStage(c).play(string(want)); *update {
			c.ok(os.WriteFile(file, []byte(got), 0o644))
		} else {
			c.that(got == string(want), "%s has changed:\n%s", file, got)
		}
	})
}

// stage is where a transcript is played.
type stage struct {
	*fleet
	lockers map[string]*client

	mu    sync.Mutex
	held  map[string]*Lock
	lines []line
}

// line is a message or an event at one moment.
type line struct {
	at    time.Duration
	who   string
	what  string
	nodes []string // the messages were sent to nodes, or by nodes
}

// newStage makes three clients that are connected and know the scripts.
func newStage(f *client) *stage {
	s := &stage{fleet: f.fleet, lockers: map[string]*client{}, held: map[string]*Lock{}}
	for _, who := range []string{"a", "b", "c"} {
		c := f.client().through(func(i int, n *link) node.Node { return &scribe{n, s, who, fmt.Sprint(i + 1)} })
		c.unlock(c.must(c.Lock(background, "warm")))
		s.lockers[who] = c
		time.Sleep(100 * ms)
	}
	s.said()
	s.start()
	return s
}

// play does what a transcript says, and returns it with the results.
func (s *stage) play(text string) string {
	var out strings.Builder
	for _, l := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		switch {
		case l == "" || strings.HasPrefix(l, "#"):
			fmt.Fprintln(&out, l)
		case strings.HasPrefix(l, "> "):
			fmt.Fprintln(&out, l)
			s.do(strings.Fields(l[2:]))
			out.WriteString(s.said())
		}
	}
	return out.String()
}

// do executes "a lock x", "a unlock x", "node 2 cut" or "node 2 mend". The
// time at the end of a command passes after it.
func (s *stage) do(words []string) {
	passes, err := time.ParseDuration(words[len(words)-1])
	if err != nil {
		s.Fatalf("%q has no time at its end", words)
	}
	who := words[0]
	switch words[1] {
	case "lock":
		go func() {
			k, err := s.lockers[who].Lock(background, words[2])
			s.mu.Lock()
			defer s.mu.Unlock()
			if err == nil {
				s.held[who] = k
			}
			s.note(who, "has "+words[2], "")
		}()
	case "unlock":
		s.unlock(s.held[who])
	case "1", "2", "3":
		n := s.embedded.Node(int(words[1][0] - '1'))
		map[string]func(){"cut": n.Cut, "mend": n.Mend}[words[2]]()
	default:
		s.Fatalf("what is %q?", words)
	}
	time.Sleep(passes)
	synctest.Wait()
}

// note is called with mu held. If several nodes send or receive the same message at one
// moment, that is one line.
func (s *stage) note(who, what, node string) {
	at := time.Since(s.began)
	for i := range s.lines {
		if l := &s.lines[i]; l.at == at && l.who == who && l.what == what {
			l.nodes = append(l.nodes, node)
			return
		}
	}
	s.lines = append(s.lines, line{at, who, what, []string{node}})
}

// said returns the lines since the last call.
func (s *stage) said() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortFunc(s.lines, func(a, b line) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.who, b.who), cmp.Compare(a.what, b.what))
	})
	var out strings.Builder
	for _, l := range s.lines {
		slices.Sort(l.nodes)
		fmt.Fprintf(&out, "%6.1f ms  %s  %-4s %s\n", float64(l.at)/float64(ms), l.who, strings.Join(l.nodes, ""), l.what)
	}
	s.lines = nil
	return out.String()
}

// scribe is the connection of a client to a node. It writes down the messages.
type scribe struct {
	*link
	s         *stage
	who, name string
}

func (n *scribe) write(what string) {
	n.s.mu.Lock()
	defer n.s.mu.Unlock()
	n.s.note(n.who, what, n.name)
}

func (n *scribe) Send(req node.Request, done func(node.Reply)) {
	n.write(fmt.Sprintf("→ %s %s", req.Op, req.Key))
	n.link.Send(req, func(r node.Reply) {
		text := fmt.Sprintf("← %s %s: %v", req.Op, req.Key, r.Vote)
		if r.First && r.Vote == quorum.Refused {
			text += ", and it is the first in the queue"
		}
		n.write(text)
		done(r)
	})
}

func (n *scribe) Listen(id string, hear func(node.Message), up func(bool)) (func(), bool) {
	return n.link.Listen(id, func(m node.Message) {
		n.write(fmt.Sprintf("⇐ %s is %s", m.Key, map[node.MessageKind]string{
			node.Free: "free", node.Granted: "yours now", node.Waits: "wanted by another", node.Forced: "taken by force",
		}[m.Kind]))
		hear(m)
	}, up)
}
