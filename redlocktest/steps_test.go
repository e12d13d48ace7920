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

// fixture is a fleet with the clients and connections that a test's steps use.
type fixture struct {
	*testing.T
	fleetKind
	fleet *Fleet
	// node is the node that the steps apply to.
	node *Node
	// clients holds the go-redis clients of that node, by the verb that uses them.
	clients map[string]redis.Cmdable
	// conns holds the open raw connections, by name.
	conns map[string]net.Conn
	// stopwatchStart is the time of the last "watch" step.
	stopwatchStart time.Time
	// tapCalls counts the calls of the node's methods that taps have completed.
	tapCalls atomic.Int64

	mu sync.Mutex
	// seen holds the commands that the tap has recorded at each Point. It is guarded by mu.
	seen [2][]string
}

func newFixture(t *testing.T, k fleetKind, f *Fleet) *fixture {
	fx := &fixture{T: t, fleetKind: k, fleet: f, conns: map[string]net.Conn{}}
	fx.selectNode(0)
	return fx
}

// selectNode makes node i the node that later steps apply to.
func (fx *fixture) selectNode(i int) {
	fx.node = fx.fleet.Node(i)
	o := fx.node.Options()
	o.MaxRetries = -1
	withoutRetries := redis.NewClient(o)
	fx.Cleanup(func() { _ = withoutRetries.Close() })
	fx.clients = map[string]redis.Cmdable{
		"admin":  fx.node.Client(),
		"client": fx.fleet.Clients()[i],
		"hasty":  withoutRetries,
		"single": withoutRetries.Conn(),
	}
}

// runStep runs a step, and returns its result, error or panic as text.
func (fx *fixture) runStep(step *scenario.Step) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprint("panic: ", r)
		}
	}()
	got, err := fx.dispatch(step)
	step.Done()
	switch {
	case errors.Is(err, redis.Nil):
		return "nil"
	case err != nil:
		return "error: " + err.Error()
	}
	return fmt.Sprint(got)
}

// dispatch executes a step according to its verb.
func (fx *fixture) dispatch(step *scenario.Step) (any, error) {
	switch verb := step.Word(); verb {
	case "a", "b", "c":
		return nil, fx.useRawConnection(verb, step)
	case "admin", "client", "hasty", "single":
		return fx.sendPipeline(fx.clients[verb], step.Rest())
	case "lua":
		return fx.evalTwice(step.Rest())
	case "node":
		i := step.Int()
		if i < 0 || i >= fx.fleet.Len() {
			step.Fatalf("there is no node %d", i)
		}
		fx.selectNode(i)
	case "Keys":
		return fx.fleet.Keys(step.Word()), nil
	case "Abilities":
		return fmt.Sprintf("%+v", fx.fleet.Abilities()), nil
	case "tap":
		fx.node.Tap(fx.readTap(step))
	case "tapcalls":
		return fx.tapCalls.Load(), nil
	case BeforeSend.String(), BeforeReply.String():
		fx.mu.Lock()
		defer fx.mu.Unlock()
		return strings.Join(fx.seen[points[verb]], " | "), nil
	case "sleep":
		time.Sleep(step.Duration())
	case "watch":
		fx.stopwatchStart = time.Now()
	case "took":
		want := step.Duration()
		if took := time.Since(fx.stopwatchStart); took < want || fx.hasTag("piped") && took != want {
			return nil, fmt.Errorf("took %v", took)
		}
	case "ahead":
		return nil, checkClockOffset(fx.T, fx.node, step.Duration())
	default:
		return fx.readMethodCall(verb, step)()
	}
	return nil, nil
}

// sendPipeline sends commands that are separated by " | " as one pipeline, and returns the last reply.
func (fx *fixture) sendPipeline(client redis.Cmdable, commands string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	pipe := client.Pipeline()
	var last *redis.Cmd
	for command := range strings.SplitSeq(commands, " | ") {
		last = pipe.Do(ctx, splitArguments(command)...)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	return last.Result()
}

// evalTwice runs a script twice and requires equal results, because the node has the script cached the second time.
func (fx *fixture) evalTwice(script string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	first := fx.clients["client"].Eval(ctx, script, []string{"k1", "k2"}, "a1")
	second := fx.clients["client"].Eval(ctx, script, []string{"k1", "k2"}, "a1")
	if second.String() != first.String() {
		fx.Errorf("first %v, then %v", first, second)
	}
	return first.Result()
}

// splitArguments splits a command at its spaces. The character ␣ stands for a space within an argument.
func splitArguments(command string) (args []any) {
	for w := range strings.FieldsSeq(command) {
		args = append(args, strings.ReplaceAll(w, "␣", " "))
	}
	return args
}

// readMethodCall returns a call of the named method of the node, which may run on any goroutine. If the method has a
// parameter, the step supplies a duration.
func (fx *fixture) readMethodCall(name string, step *scenario.Step) func() (any, error) {
	method := reflect.ValueOf(fx.node).MethodByName(name)
	if !method.IsValid() {
		step.Fatalf("unknown verb %q", name)
	}
	var args []reflect.Value
	if method.Type().NumIn() > 0 {
		args = append(args, reflect.ValueOf(step.Duration()))
	}
	step.Done()
	return func() (any, error) {
		results := method.Call(args)
		if len(results) == 0 {
			return nil, nil
		}
		err, _ := results[0].Interface().(error)
		return results[0].Interface(), err
	}
}

// useRawConnection runs a step on the named connection, which bypasses go-redis.
func (fx *fixture) useRawConnection(name string, step *scenario.Step) error {
	verb := step.OneOf("connects", "closes", "drains", ">", "<", "writes", "reads", "is")
	c, err := fx.conn(name)
	if err != nil {
		step.Rest()
		return err
	}
	require.NoError(fx, c.SetDeadline(time.Now().Add(hangTimeout))) // As with TCP, this must succeed on a broken connection too.
	switch verb {
	case "closes":
		delete(fx.conns, name)
		err = c.Close()
	case "drains":
		go io.Copy(io.Discard, c)
	case ">":
		_, err = io.WriteString(c, encodeCommands(step.Rest()))
	case "<":
		err = checkNextBytes(c, strings.Join(step.Words(), "\r\n")+"\r\n")
	case "writes":
		_, err = io.WriteString(c, step.Word())
	case "reads":
		err = checkNextBytes(c, step.Word())
	case "is":
		err = checkConnState(c, step.OneOf("silent", "closed", "reset"))
	}
	return err
}

// checkConnState returns an error unless a read shows that a connection is "silent", "closed" or "reset". A reset
// connection also counts as closed.
func checkConnState(c net.Conn, state string) error {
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
func (fx *fixture) conn(name string) (net.Conn, error) {
	if c := fx.conns[name]; c != nil {
		return c, nil
	}
	dial := fx.node.Options().Dialer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	c, err := dial(fx.Context(), "tcp", fx.node.Addr())
	if err == nil {
		fx.conns[name] = c
		fx.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

// encodeCommands returns the RESP form of commands that are separated by " | ".
func encodeCommands(commands string) (text string) {
	for command := range strings.SplitSeq(commands, " | ") {
		words := strings.Fields(command)
		text += fmt.Sprintf("*%d\r\n", len(words))
		for _, w := range words {
			text += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
		}
	}
	return text
}

// checkNextBytes returns an error unless the next bytes on a connection are exactly want.
func checkNextBytes(c net.Conn, want string) error {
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
func (fx *fixture) readTap(step *scenario.Step) func(Command) Action {
	point := step.OneOf("off", "all", "BeforeSend", "BeforeReply")
	switch point {
	case "off":
		return nil
	case "all":
		return fx.recordCommand
	}
	commandName := step.Word()
	react := fx.readTapReaction(step)
	var done atomic.Bool
	return func(c Command) Action {
		if c.Point != points[point] || c.Name() != commandName || done.Swap(true) {
			return Action{}
		}
		return react(c)
	}
}

// readTapReaction reads what a tap does with its command: hold it, apply a fate or a delay, or call a method.
func (fx *fixture) readTapReaction(step *scenario.Step) func(Command) Action {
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
	if !reflect.ValueOf(fx.node).MethodByName(step.Peek()).IsValid() {
		step.Fatalf("%q is not a fate, a delay or a method of the node", step.Peek())
	}
	call := fx.readMethodCall(step.Word(), step)
	return func(Command) Action {
		if _, err := call(); err != nil {
			fx.Errorf("%s: %s: %v", step.Position, step.Text, err)
		}
		fx.tapCalls.Add(1)
		return Action{}
	}
}

// recordCommand is the tap of "tap all". It records each command with its reply.
func (fx *fixture) recordCommand(c Command) Action {
	fx.mu.Lock()
	defer fx.mu.Unlock()
	text := fmt.Sprint(c.Seq, " ", strings.Join(c.Args(), " "), " ", string(c.Reply()))
	fx.seen[c.Point] = append(fx.seen[c.Point], strings.Join(strings.Fields(text), " "))
	if c.Node != fx.node {
		fx.Errorf("command %v does not belong to node %s", c, fx.node.Addr())
	}
	return Action{}
}
