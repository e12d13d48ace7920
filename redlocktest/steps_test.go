package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/scenario"
)

// stage is a fleet on which a test takes steps.
type stage struct {
	*testing.T
	kind
	fleet *Fleet
	// node is the node that the steps apply to.
	node *Node
	// clients holds the go-redis clients of that node, by the verb that uses them.
	clients map[string]redis.Cmdable
	// conns holds the open raw connections, by name.
	conns map[string]net.Conn
	// stopwatchStart is the time of the last "watch" step.
	stopwatchStart time.Time

	mu sync.Mutex
	// seen holds the commands that the tap has noted at each Point. It is guarded by mu.
	seen [2][]string
}

func newStage(t *testing.T, k kind, f *Fleet) *stage {
	s := &stage{T: t, kind: k, fleet: f, conns: map[string]net.Conn{}}
	s.selectNode(0)
	return s
}

// selectNode makes node i the node that later steps apply to.
func (s *stage) selectNode(i int) {
	s.node = s.fleet.Node(i)
	o := s.node.Options()
	o.MaxRetries = -1
	hasty := redis.NewClient(o)
	s.Cleanup(func() { _ = hasty.Close() })
	s.clients = map[string]redis.Cmdable{
		"admin":  s.node.Client(),
		"client": s.fleet.Clients()[i],
		"hasty":  hasty,
		"single": hasty.Conn(),
	}
}

// outcome takes the step that a text describes, and returns its outcome as outcomeOf does.
func (s *stage) outcome(text string) string { return s.outcomeOf(scenario.NewStep(s.T, "step", text)) }

// outcomeOf takes a step, and returns its result, error or panic as text.
func (s *stage) outcomeOf(step *scenario.Step) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprint("panic: ", r)
		}
	}()
	got, err := s.take(step)
	step.Done()
	switch {
	case errors.Is(err, redis.Nil):
		return "nil"
	case err != nil:
		return "error: " + err.Error()
	}
	return fmt.Sprint(got)
}

// take reads the words of a step and carries the step out.
func (s *stage) take(step *scenario.Step) (any, error) {
	switch verb := step.Word(); verb {
	case "a", "b", "c":
		return nil, s.useRawConnection(verb, step)
	case "admin", "client", "hasty", "single":
		return s.sendPipeline(s.clients[verb], step.Rest())
	case "lua":
		return s.evalTwice(step.Rest())
	case "node":
		i := step.Int()
		if i < 0 || i >= s.fleet.Len() {
			step.Fatalf("there is no node %d", i)
		}
		s.selectNode(i)
	case "Keys":
		return s.fleet.Keys(step.Word()), nil
	case "Abilities":
		return fmt.Sprintf("%+v", s.fleet.Abilities()), nil
	case "tap":
		s.node.Tap(s.readTap(step))
	case BeforeSend.String(), BeforeReply.String():
		s.mu.Lock()
		defer s.mu.Unlock()
		return strings.Join(s.seen[points[verb]], " | "), nil
	case "sleep":
		time.Sleep(step.Duration())
	case "watch":
		s.stopwatchStart = time.Now()
	case "took":
		want := step.Duration()
		if took := time.Since(s.stopwatchStart); took < want || s.is("piped") && took != want {
			return nil, fmt.Errorf("took %v", took)
		}
	case "ahead":
		return nil, ahead(s.T, s.node, step.Duration())
	default:
		return s.callMethod(verb, step)
	}
	return nil, nil
}

// sendPipeline sends commands that are separated by " | " as one pipeline, and returns the last reply.
func (s *stage) sendPipeline(client redis.Cmdable, commands string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	pipe := client.Pipeline()
	var last *redis.Cmd
	for command := range strings.SplitSeq(commands, " | ") {
		last = pipe.Do(ctx, arguments(command)...)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	return last.Result()
}

// evalTwice runs a script twice and requires equal results, because the node has the script cached the second time.
func (s *stage) evalTwice(script string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	first := s.clients["client"].Eval(ctx, script, []string{"k1", "k2"}, "a1")
	second := s.clients["client"].Eval(ctx, script, []string{"k1", "k2"}, "a1")
	if second.String() != first.String() {
		s.Errorf("first %v, then %v", first, second)
	}
	return first.Result()
}

// arguments splits a command at its spaces. The character ␣ stands for a space within an argument.
func arguments(command string) (args []any) {
	for _, w := range strings.Fields(command) {
		args = append(args, strings.ReplaceAll(w, "␣", " "))
	}
	return args
}

// callMethod calls the named method of the node. If the method has a parameter, the step supplies a duration.
func (s *stage) callMethod(name string, step *scenario.Step) (any, error) {
	method := reflect.ValueOf(s.node).MethodByName(name)
	if !method.IsValid() {
		step.Fatalf("unknown verb %q", name)
	}
	var args []reflect.Value
	if method.Type().NumIn() > 0 {
		args = append(args, reflect.ValueOf(step.Duration()))
	}
	step.Done()
	results := method.Call(args)
	if len(results) == 0 {
		return nil, nil
	}
	err, _ := results[0].Interface().(error)
	return results[0].Interface(), err
}

// useRawConnection takes a step on the named connection, which bypasses go-redis.
func (s *stage) useRawConnection(name string, step *scenario.Step) error {
	verb := step.OneOf("connects", "closes", "drains", ">", "<", "writes", "reads", "is")
	c, err := s.conn(name)
	if err != nil {
		step.Rest()
		return err
	}
	require.NoError(s, c.SetDeadline(time.Now().Add(hang))) // As with TCP, this must succeed on a broken connection too.
	switch verb {
	case "closes":
		delete(s.conns, name)
		err = c.Close()
	case "drains":
		go io.Copy(io.Discard, c)
	case ">":
		_, err = io.WriteString(c, encode(step.Rest()))
	case "<":
		err = expect(c, strings.Join(step.Words(), "\r\n")+"\r\n")
	case "writes":
		_, err = io.WriteString(c, step.Word())
	case "reads":
		err = expect(c, step.Word())
	case "is":
		err = expectState(c, step.OneOf("silent", "closed", "reset"))
	}
	return err
}

// expectState returns an error unless a read shows that a connection is "silent", "closed" or "reset".
func expectState(c net.Conn, state string) error {
	if state == "silent" {
		_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	}
	n, err := c.Read(make([]byte, 64))
	silent := errors.Is(err, os.ErrDeadlineExceeded)
	isIn := map[string]bool{"silent": silent, "closed": !silent, "reset": errors.Is(err, syscall.ECONNRESET)}
	if n > 0 || !isIn[state] {
		return fmt.Errorf("%d bytes and %v", n, err)
	}
	return nil
}

// conn returns the raw connection with the given name, and opens the connection on first use.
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

// encode returns the RESP form of commands that are separated by " | ".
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

// expect returns an error unless the next bytes on a connection are exactly want.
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

// readTap returns the tap that words such as "off", "all" or "BeforeSend SET Kill" describe.
func (s *stage) readTap(step *scenario.Step) func(Command) Action {
	point := step.OneOf("off", "all", "BeforeSend", "BeforeReply")
	switch point {
	case "off":
		return nil
	case "all":
		return s.noteCommand
	}
	commandName := step.Word()
	react := s.readTapReaction(step)
	var done atomic.Bool
	return func(c Command) Action {
		if c.Point != points[point] || c.Name() != commandName || done.Swap(true) {
			return Action{}
		}
		return react(c)
	}
}

// readTapReaction reads what a tap does with its command: hold it, apply a fate or a delay, or call a method.
func (s *stage) readTapReaction(step *scenario.Step) func(Command) Action {
	if step.Flag("holds") {
		return func(c Command) Action {
			<-c.Gone()
			return Action{}
		}
	}
	if fate, isFate := fates[step.Peek()]; isFate {
		step.Word()
		return func(Command) Action { return Action{Fate: fate} }
	}
	if delay, err := time.ParseDuration(step.Peek()); err == nil {
		step.Word()
		return func(Command) Action { return Action{Delay: delay} }
	}
	if !reflect.ValueOf(s.node).MethodByName(step.Peek()).IsValid() {
		step.Fatalf("%q is not a fate, a delay or a method of the node", step.Peek())
	}
	call := step.Rest()
	return func(Command) Action {
		s.play(call)
		return Action{}
	}
}

// noteCommand is the tap of "tap all". It records each command with its reply.
func (s *stage) noteCommand(c Command) Action {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := fmt.Sprint(c.Seq, " ", strings.Join(c.Args(), " "), " ", string(c.Reply()))
	s.seen[c.Point] = append(s.seen[c.Point], strings.Join(strings.Fields(text), " "))
	if c.Node != s.node {
		s.Errorf("%v is not of %s", c, s.node.Addr())
	}
	return Action{}
}
