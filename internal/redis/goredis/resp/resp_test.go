package resp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	_ "github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/internal/test/require"
)

// cannedConn returns fixed replies from Read, and records all writes.
type cannedConn struct {
	driver.NoConn
	replies io.Reader
	written bytes.Buffer
}

func (c *cannedConn) Read(p []byte) (int, error)     { return c.replies.Read(p) }
func (c *cannedConn) Write(p []byte) (int, error)    { return c.written.Write(p) }
func (*cannedConn) SetReadDeadline(time.Time) error  { return nil }
func (*cannedConn) SetWriteDeadline(time.Time) error { return nil }

// noHelloHook refuses HELLO without sending it, so that a cannedConn sees only the command under test.
type noHelloHook struct{}

func (noHelloHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (noHelloHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (noHelloHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "hello" {
			return ServerError("ERR unknown command 'hello'")
		}
		return next(ctx, cmd)
	}
}

// runInGoRedis has go-redis send a command and read the given reply. It returns the bytes that go-redis has written.
func runInGoRedis(cmd *redis.Cmd, reply string) string {
	conn := &cannedConn{replies: strings.NewReader(reply)}
	client := redis.NewClient(&redis.Options{
		Addr:            "127.0.0.1:1",
		Dialer:          func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocol:        2,
		MaxRetries:      -1,
		DisableIdentity: true,
	})
	defer client.Close()
	client.AddHook(noHelloHook{})
	_ = client.Process(context.Background(), cmd)
	return conn.written.String()
}

func TestCommandsAreEncodedAsByGoRedis(t *testing.T) {
	for _, words := range [][]any{
		{"ping"},
		{"set", "", "a\r\nb\x00\xff", "123456789", "1234567890", strings.Repeat("k", 100_000)},
		{"evalsha", 0, -1, 9, 10, math.MaxInt, int64(math.MinInt64), int64(math.MaxInt64), uint64(0), uint64(math.MaxUint64)},
	} {
		cmd := redis.NewCmd(t.Context(), words...)
		encoded, ok := AppendCommands([]byte("before"), []redis.Cmder{cmd, cmd})
		require.Equal(t, "ok", ok, true)
		require.Equal(t, "encoding", string(encoded), "before"+strings.Repeat(runInGoRedis(cmd, "+OK\r\n"), 2))
	}
}

func TestMalformedRepliesAreRefused(t *testing.T) {
	for name, reply := range map[string]string{
		"an empty line":       "\r\n",
		"no carriage return":  ":12\n",
		"no number":           ":x\r\n",
		"a push":              ">1\r\n:1\r\n",
		"a negative length":   "$-2\r\n",
		"a wrong length":      "$1\r\nab\r\n",
		"no format":           "=2\r\nab\r\n",
		"too long a line":     "+" + strings.Repeat("x", 2*maxLineLength),
		"too long a string":   fmt.Sprintf("$%d\r\n", maxStringLength+1),
		"too long a list":     fmt.Sprintf("*%d\r\n", maxListLength+1),
		"too long a map":      fmt.Sprintf("%%%d\r\n", int64(math.MaxInt64)),
		"too deep a nesting":  strings.Repeat("*1\r\n", maxListDepth+1),
		"a null map":          "%-1\r\n",
		"a null text":         "=-1\r\n",
		"no colon":            "=5\r\ntxtab\r\n",
		"too long a text":     fmt.Sprintf("=%d\r\n", maxStringLength+1),
		"too deep a map":      strings.Repeat("%1\r\n", maxListDepth+1),
		"an answer over HTTP": "HTTP/1.1 400 Bad Request\r\n",
	} {
		if _, err := ReadValue(bufio.NewReader(strings.NewReader(reply)), 0); !errors.Is(err, ErrMalformedReply) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// describe formats a value with its types. All server errors are treated as one type.
func describe(value any) string {
	switch value := value.(type) {
	case redis.Error:
		return fmt.Sprintf("error %q", value.Error())
	case []any:
		var elements []string
		for _, element := range value {
			elements = append(elements, describe(element))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	}
	return fmt.Sprintf("%T %#v", value, value)
}

func allocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// ReadValue must allocate memory in proportion to its input, reject truncated replies, and agree with go-redis.
func FuzzReadValue(f *testing.F) {
	for _, seed := range []string{
		"+OK\r\n", "-NOSCRIPT No matching script\r\n", ":-12\r\n", "$0\r\n\r\n", "$4\r\na\r\nb\r\n", "$-1\r\n", "*-1\r\n", "_\r\n",
		"*0\r\n", "*4\r\n:1\r\n$-1\r\n-WRONGTYPE of key\r\n*1\r\n+a\r\n", "=6\r\ntxt:ab\r\n", "=6\r\nmkd:ab\r\n", "%1\r\n+a\r\n:1\r\n",
		"*1\r\n-OOM full\r\n", "$536870912\r\nab", strings.Repeat("*16777216\r\n", maxListDepth), "\x15\x03\x03\x00\x02\x02\x32",
		"-" + strings.Repeat("e", 40) + "\r\n", "$40\r\n" + strings.Repeat("s", 40) + "\r\n",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		const next = ":7\r\n"
		source := strings.NewReader(input + next)
		in := bufio.NewReaderSize(source, 16) // The smallest buffer makes short inputs cross its end.
		before := allocatedBytes()
		value, err := ReadValue(in, 0)
		if allocated := allocatedBytes() - before; allocated > uint64(1<<20+100*len(input)) {
			t.Fatalf("%d bytes of input took %d bytes of memory", len(input), allocated)
		}
		if err != nil {
			return
		}
		reply := (input + next)[:int(source.Size())-source.Len()-in.Buffered()]
		if _, err := ReadValue(bufio.NewReader(strings.NewReader(reply[:len(reply)-1])), 0); err == nil {
			t.Fatalf("%q is accepted without its last byte", reply)
		}
		if strings.Contains(reply, "%") {
			return // go-redis gives a map another type, and forgets its order.
		}
		ours := redis.NewCmd(t.Context(), "get", "a")
		SetResult(ours, value)
		theirs := redis.NewCmd(t.Context(), "get", "a")
		runInGoRedis(theirs, reply)
		if _, isList := value.([]any); isList && errors.As(theirs.Err(), new(redis.Error)) {
			return // go-redis 9.17 stops reading a list at an error such as OOM. The scripts list only the errors of a GET.
		}
		require.Equal(t, "error", describe(ours.Err()), describe(theirs.Err()))
		require.Equal(t, "value", describe(ours.Val()), describe(theirs.Val()))
	})
}

// The application's OnConnect function may switch to RESP3.
func TestMapIsReadAsAList(t *testing.T) {
	value, err := ReadValue(bufio.NewReader(strings.NewReader("%2\r\n+a\r\n:1\r\n+b\r\n_\r\n")), 0)
	require.NoError(t, err)
	require.Equal(t, "value", describe(value), describe([]any{"a", int64(1), "b", nil}))
}

func TestBufferOfLargeCommandsDoublesWhenItGrows(t *testing.T) {
	script := strings.Repeat("s", 30_000)
	var buffer []byte
	copiedBytes := 0
	for range 200 {
		before := buffer
		buffer = appendString(buffer, script)
		if cap(buffer) != cap(before) {
			copiedBytes += len(before)
		}
	}
	if copiedBytes > 2*len(buffer) {
		t.Errorf("growing to %d bytes has copied %d, want at most twice as many", len(buffer), copiedBytes)
	}
}

// A truncated reply indicates a broken connection, not a server that speaks another protocol.
func TestTruncatedReplyReportsTheSocketError(t *testing.T) {
	for _, reply := range []string{
		"+OK\r\n", "$2\r\nab\r\n", "=4\r\ntxt:\r\n", "*2\r\n:1\r\n:2\r\n", "%1\r\n+a\r\n:1\r\n", strings.Repeat("*1\r\n", maxListDepth) + "_\r\n",
	} {
		for length := range len(reply) {
			_, err := ReadValue(bufio.NewReader(strings.NewReader(reply[:length])), 0)
			require.Equal(t, fmt.Sprintf("%q", reply[:length]), err, io.EOF)
		}
		_, err := ReadValue(bufio.NewReader(strings.NewReader(reply)), 0)
		require.Equal(t, fmt.Sprintf("%q", reply), err, nil)
	}
}
