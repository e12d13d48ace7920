package redlock_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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

// A transcript says what clients do and what happens to nodes, and has all that follows from it, with the
// exact time. testdata/README.md explains how to read one. -update writes the results again: check the
// differences.
func TestTranscripts(t *testing.T)        { transcripts(t, "testdata/*.txt") }
func TestWaitingTranscripts(t *testing.T) { transcripts(t, "testdata/waiting/*.txt") }

func transcripts(t *testing.T, pattern string) {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatal("no transcripts: ", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			f := &fleet{T: t}
			text, err := os.ReadFile(file)
			f.ok(err)
			scenes := strings.Split(string(text), "\n== ")
			for i, want := range scenes[1:] {
				title, _, _ := strings.Cut(want, "\n")
				t.Run(title, func(t *testing.T) {
					if got := playScene(t, want); !alike(got, want) && *update {
						scenes[i+1] = got
					} else if !alike(got, want) {
						t.Errorf("the transcript has\n== %s\nand this has happened:\n== %s", want, got)
					}
				})
			}
			if *update {
				f.ok(os.WriteFile(file, []byte(strings.Join(scenes, "\n== ")), 0o644))
			}
		})
	}
}

var duration = regexp.MustCompile(` *\b[0-9][0-9.hm]*(s|µs)\b`)

// alike compares two plays of a scene. With servers a time may be a round trip off, unless all messages are
// shown: whether two requests of one moment share a batch is up to the scheduler.
func alike(a, b string) bool {
	if !strings.Contains(a, " servers") || strings.Contains(a, "show all") {
		return a == b
	}
	timeless := func(a, b string) int {
		return cmp.Compare(duration.ReplaceAllString(a, ""), duration.ReplaceAllString(b, ""))
	}
	near := func(a, b string) bool {
		x, _ := time.ParseDuration(strings.TrimSpace(a))
		y, _ := time.ParseDuration(strings.TrimSpace(b))
		return (x - y).Abs() <= 20*ms
	}
	return slices.EqualFunc(slices.SortedStableFunc(strings.Lines(a), timeless), slices.SortedStableFunc(strings.Lines(b), timeless),
		func(a, b string) bool {
			return timeless(a, b) == 0 && slices.EqualFunc(duration.FindAllString(a, -1), duration.FindAllString(b, -1), near)
		})
}

// playScene plays a scene in each of its variants, and returns it with the results.
func playScene(t *testing.T, text string) string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(l string) bool { return strings.HasPrefix(l, " ") })
	variants, results := []string{""}, make([][]string, len(lines))
	for _, l := range lines {
		if list, ok := strings.CutPrefix(l, "$ = "); ok {
			variants = strings.Split(list, " | ")
		}
	}
	for _, variant := range variants {
		synctest.Test(t, func(t *testing.T) {
			s := &stage{t: t, lockers: map[string]*client{}, handles: map[string]*Lock{}}
			for i, l := range lines {
				if actions, ok := strings.CutPrefix(l, "> "); ok {
					for action := range strings.SplitSeq(strings.ReplaceAll(actions, "$", variant), ", ") {
						s.do(strings.Fields(action))
					}
					results[i] = append(results[i], s.said())
				}
			}
			s.end()
		})
	}
	for i, said := range results {
		varies := len(slices.Compact(slices.Clone(said))) > 1
		if strings.Contains(text, " servers") { // times that happen to agree must not change the form
			varies = strings.Join(said, "") != "" && strings.Count(strings.Join(lines[:i+1], ""), "$") > 1
		}
		for v, text := range said {
			if varies {
				lines[i] += "\n  " + variants[v] + ":" + text
			} else if v == 0 {
				lines[i] += text
			}
		}
	}
	return strings.Join(lines, "\n")
}

// stage is where a scene is played.
type stage struct {
	*fleet
	t       *testing.T
	opts    []Option        // of all Lockers
	ctx     context.Context // of calls that have no other
	cancel  context.CancelFunc
	lockers map[string]*client

	mu      sync.Mutex
	shown   []string
	handles map[string]*Lock
	tokens  map[string]uint64 // the last one of each name
	lines   []line
}

// line is what has happened at one moment.
type line struct {
	when      time.Time
	at        time.Duration // on the stopwatch
	order     string        // within the moment
	who, what string
	nodes     []string
}

// note adds a line. What several nodes send or receive at one moment is one line.
func (s *stage) note(order, who, what string, nodes ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, l := range s.lines {
		if nodes != nil && l.when.Equal(time.Now()) && l.who == who && l.what == what && !slices.Contains(l.nodes, nodes[0]) {
			s.lines[i].nodes = append(l.nodes, nodes...)
			return
		}
	}
	s.lines = append(s.lines, line{time.Now(), s.elapsed(), order, who, what, nodes})
}

// said returns the lines since the last call.
func (s *stage) said() (text string) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(s.lines, func(a, b line) int { return cmp.Or(a.when.Compare(b.when), cmp.Compare(a.order, b.order)) })
	for _, l := range s.lines {
		slices.Sort(l.nodes)
		text += strings.TrimRight(fmt.Sprintf("\n %11v  %-2s %-5s %s", round(l.at), l.who, strings.Join(l.nodes, ""), l.what), " ")
	}
	s.lines = nil
	return strings.NewReplacer("redlock: ", "", ":6379", "", "node node", "node ").Replace(text)
}

// round drops the nanoseconds by which a link keeps requests apart.
func round(d time.Duration) time.Duration { return d.Round(time.Microsecond) }

// show is note, if the scene has asked for this topic.
func (s *stage) show(topic, order, who, what string, nodes ...string) {
	s.mu.Lock()
	shown := slices.Contains(s.shown, topic) || nodes != nil && slices.Contains(s.shown, "all")
	s.mu.Unlock()
	if shown {
		s.note(order, who, what, nodes...)
	}
}

// end unlocks what is held. Nothing may be left then.
func (s *stage) end() {
	for _, c := range s.lockers {
		c.set(well)
	}
	s.cancel()
	synctest.Wait()
	for _, k := range s.kept {
		_ = k.Unlock(background) // it may be over
	}
	s.clean()
}

// start starts the stopwatch, which observers read from goroutines of timers.
func (s *stage) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fleet.start()
}

// locker returns the Locker of a client, which is named by its first letter.
func (s *stage) locker(who string) *client {
	if who = who[:1]; s.lockers[who] == nil {
		observer := WithObserver(func(ctx context.Context, e Event) { s.show("events", "2"+who, who, s.event(ctx, e)) })
		s.lockers[who] = s.client().through(func(i int, n *link) node.Node {
			n.name = fmt.Sprint("node", i+1)
			return &scribe{n, s, who, fmt.Sprint(i + 1)}
		}, append(s.opts, observer)...)
	}
	return s.lockers[who]
}

// result is the text of an error with the kinds that it matches, or "ok".
func result(err error) string {
	if err == nil {
		return "ok"
	}
	var names []string
	for _, kind := range kindsOf(err) {
		names = append(names, kindNames[kind])
	}
	if slices.Contains(kindsOf(err), err) {
		return names[0]
	}
	return fmt.Sprintf("%s (%s)", strings.Join(names, ", "), strings.ReplaceAll(err.Error(), "\n", "; "))
}

// token is a token as a time on the stopwatch: tokens follow the clock.
func (s *stage) token(n uint64) string {
	if n == 0 {
		return "none"
	}
	return time.UnixMicro(int64(n)).Sub(s.began).String()
}

// event is the text of an Event, with each field that is set. Its ID counts from the first of the scene.
func (s *stage) event(ctx context.Context, e Event) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tokens[""] == 0 {
		s.tokens[""] = e.ID
	}
	text := "event: " + string(e.Kind)
	add := func(set bool, format string, value any) {
		if set {
			text += fmt.Sprintf(format, value)
		}
	}
	add(e.ID != 0, " #%d", e.ID-s.tokens[""]+1)
	add(e.Name+e.Node != "", " %s", e.Name+e.Node)
	add(ctx.Value(caller{}) != nil, ", ctx of %v", ctx.Value(caller{}))
	add(e.Token != 0, ", token %s", s.token(e.Token))
	add(e.Rounds != 0, ", rounds %d", e.Rounds)
	add(e.Handed, ", handed %t", e.Handed)
	add(e.Duration != 0, ", took %v", round(e.Duration))
	add(e.Held != 0, ", held %v", round(e.Held))
	add(e.Err != nil, ", %s", result(e.Err))
	return text
}

// scribe writes down what passes over a link.
type scribe struct {
	*link
	s           *stage
	who, number string
}

func (n *scribe) write(topic, what string) { n.s.show(topic, "1"+n.who+what, n.who, what, n.number) }

func (n *scribe) Send(req node.Request, done func(node.Reply)) {
	op := req.Op.String()
	if req.Repair {
		op = "repair"
	}
	n.write(strings.Fields(op)[0], "→ "+op+placesOf(req))
	n.link.Send(req, func(r node.Reply) {
		text := fmt.Sprintf("← %s: %v", op, r.Vote)
		if req.Op == node.Poll && r.Vote == quorum.Granted {
			text = fmt.Sprintf("← poll: %d free, %d other waiting", len(r.Free), len(r.QueueEntries))
		}
		n.write("replies", text)
		done(r)
	})
}

// placesOf says what a look does to the places of its Locker.
func placesOf(req node.Request) (text string) {
	for _, p := range req.QueueEntries {
		if p.Live > 0 {
			text += ", keep a place"
		} else {
			text += ", remove a place"
		}
	}
	return text
}

func (n *scribe) Listen(id string, hear func(node.Message), up func(bool)) (func(), bool) {
	return n.link.Listen(id, func(m node.Message) {
		state := map[node.MessageKind]string{
			node.Free: "free", node.Granted: "yours now", node.Waits: "wanted by another", node.Forced: "taken by force",
		}[m.Kind]
		if m.Kind == node.Waits && m.Next == "" {
			state = "wanted by nobody"
		}
		n.write("messages", fmt.Sprintf("⇐ %s is %s", m.Key, state))
		hear(m)
	}, up)
}
