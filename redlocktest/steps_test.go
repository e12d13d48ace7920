package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// stage is a fleet on which steps are taken.
type stage struct {
	*testing.T
	kind
	fleet   *Fleet
	node    *Node // that the steps are about
	clients map[string]redis.Cmdable
	conns   map[string]net.Conn
	watch   time.Time

	mu   sync.Mutex
	seen [2][]string // by the tap, at each Point
}

func newStage(t *testing.T, k kind, f *Fleet) *stage {
	s := &stage{T: t, kind: k, fleet: f, conns: map[string]net.Conn{}}
	s.turnTo(0)
	return s
}

func (s *stage) turnTo(i int) {
	s.node = s.fleet.Node(i)
	o := s.node.Options()
	o.MaxRetries = -1
	hasty := redis.NewClient(o)
	s.Cleanup(func() { _ = hasty.Close() })
	s.clients = map[string]redis.Cmdable{"admin": s.node.Client(), "client": s.fleet.Clients()[i], "hasty": hasty, "single": hasty.Conn()}
}

// outcome takes a step and puts into words what came of it.
func (s *stage) outcome(step string) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprint("panic: ", r)
		}
	}()
	got, err := s.take(step)
	switch {
	case errors.Is(err, redis.Nil):
		return "nil"
	case err != nil:
		return "error: " + err.Error()
	}
	return fmt.Sprint(got)
}

func (s *stage) take(step string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	verb, rest, _ := strings.Cut(step, " ")
	d, _ := time.ParseDuration(rest)
	switch verb {
	case "a", "b", "c":
		return s.speak(verb, rest)
	case "admin", "client", "hasty", "single":
		pipe := s.clients[verb].Pipeline()
		var last *redis.Cmd
		for command := range strings.SplitSeq(rest, " | ") {
			last = pipe.Do(ctx, arguments(command)...)
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return nil, err
		}
		return last.Result()
	case "lua": // twice: the second time it is known
		first := s.clients["client"].Eval(ctx, rest, []string{"k1", "k2"}, "a1")
		if again := s.clients["client"].Eval(ctx, rest, []string{"k1", "k2"}, "a1"); again.String() != first.String() {
			s.Errorf("first %v, then %v", first, again)
		}
		return first.Result()
	case "node":
		s.turnTo(int(rest[0] - '0'))
	case "Keys":
		return s.fleet.Keys(rest), nil
	case "Abilities":
		return fmt.Sprintf("%+v", s.fleet.Abilities()), nil
	case "tap":
		s.node.Tap(s.tap(strings.Fields(rest)))
	case BeforeSend.String(), BeforeReply.String():
		s.mu.Lock()
		defer s.mu.Unlock()
		return strings.Join(s.seen[points[verb]], " | "), nil
	case "sleep":
		time.Sleep(d)
	case "watch":
		s.watch = time.Now()
	case "took":
		if took := time.Since(s.watch); took < d || s.is("piped") && took != d {
			return nil, fmt.Errorf("took %v", took)
		}
	case "ahead":
		return nil, ahead(s.T, s.node, d)
	default:
		return s.call(verb, d)
	}
	return nil, nil
}

// arguments splits a command at its blanks; ␣ is a blank within a word.
func arguments(command string) (args []any) {
	for _, w := range strings.Fields(command) {
		args = append(args, strings.ReplaceAll(w, "␣", " "))
	}
	return args
}

// call calls a method of the node, with d if it takes an argument.
func (s *stage) call(name string, d time.Duration) (any, error) {
	method := reflect.ValueOf(s.node).MethodByName(name)
	results := method.Call([]reflect.Value{reflect.ValueOf(d)}[:method.Type().NumIn()])
	if len(results) == 0 {
		return nil, nil
	}
	err, _ := results[0].Interface().(error)
	return results[0].Interface(), err
}

// speak does something on a connection without go-redis on it.
func (s *stage) speak(name, step string) (any, error) {
	c, err := s.conn(name)
	if err != nil {
		return nil, err
	}
	must(s, c.SetDeadline(time.Now().Add(hang))) // also on a broken one, as with TCP
	verb, rest, _ := strings.Cut(step, " ")
	switch verb {
	case "connects":
	case "closes":
		delete(s.conns, name)
		err = c.Close()
	case "drains":
		go io.Copy(io.Discard, c)
	case ">":
		_, err = io.WriteString(c, encode(rest))
	case "<":
		err = expect(c, strings.Join(strings.Fields(rest), "\r\n")+"\r\n")
	case "writes":
		_, err = io.WriteString(c, s.unquote(rest))
	case "reads":
		err = expect(c, s.unquote(rest))
	default:
		if step == "is silent" {
			_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
		}
		n, end := c.Read(make([]byte, 64))
		silent := errors.Is(end, os.ErrDeadlineExceeded)
		is := map[string]bool{"is silent": silent, "is closed": !silent, "is reset": errors.Is(end, syscall.ECONNRESET)}
		if n > 0 || !is[step] {
			err = fmt.Errorf("%d bytes and %v", n, end)
		}
	}
	return nil, err
}

// conn connects when a name is used for the first time.
func (s *stage) conn(name string) (net.Conn, error) {
	if c := s.conns[name]; c != nil {
		return c, nil
	}
	dial := s.node.Options().Dialer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	c, err := dial(s.Context(), "tcp", s.node.Addr())
	if err == nil {
		s.conns[name] = c
		s.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func (s *stage) unquote(quoted string) string {
	text, err := strconv.Unquote(quoted)
	must(s, err)
	return text
}

func encode(commands string) (text string) {
	for command := range strings.SplitSeq(commands, " | ") {
		words := strings.Fields(command)
		text += fmt.Sprintf("*%d\r\n", len(words))
		for _, w := range words {
			text += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
		}
	}
	return text
}

func expect(c net.Conn, want string) error {
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); string(got[:n]) != want {
		return fmt.Errorf("read %q, %v", got[:n], err)
	}
	return nil
}

var (
	points = map[string]Point{"BeforeSend": BeforeSend, "BeforeReply": BeforeReply}
	fates  = map[string]Fate{Swallow.String(): Swallow, Reset.String(): Reset, Tear.String(): Tear}
)

// tap makes the tap of "off", "all" or "BeforeSend SET Kill".
func (s *stage) tap(words []string) func(Command) Action {
	switch words[0] {
	case "off":
		return nil
	case "all":
		return s.note
	}
	var done atomic.Bool
	return func(c Command) Action {
		if c.Point.String() != words[0] || c.Name() != words[1] || done.Swap(true) {
			return Action{}
		}
		what := strings.Join(words[2:], " ")
		delay, _ := time.ParseDuration(what)
		if what == "holds" {
			<-c.Gone()
		} else if delay == 0 && fates[what] == Pass {
			s.play(what)
		}
		return Action{Delay: delay, Fate: fates[what]}
	}
}

func (s *stage) note(c Command) Action {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := fmt.Sprint(c.Seq, " ", strings.Join(c.Args(), " "), " ", string(c.Reply()))
	s.seen[c.Point] = append(s.seen[c.Point], strings.Join(strings.Fields(text), " "))
	if c.Node != s.node {
		s.Errorf("%v is not of %s", c, s.node.Addr())
	}
	return Action{}
}
