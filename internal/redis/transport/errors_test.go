package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Each map key describes the result of nodeerror.Explain: the kind of error, whether it is permanent, whether it wraps
// the original, and a quoted part of its message. Explaining an error twice must not change it.
func TestErrorClassification(t *testing.T) {
	t.Parallel()
	op := func(op string, err error) error { return &net.OpError{Op: op, Err: err} }
	wrapped := func(err error) error { return fmt.Errorf("wrapped: %w", err) }
	slow := op("read", os.ErrDeadlineExceeded)
	for expected, errs := range map[string][]error{
		"timeout": {
			context.DeadlineExceeded, context.Canceled, wrapped(context.DeadlineExceeded), wrapped(context.Canceled), slow, wrapped(slow),
			op("dial", &net.DNSError{Err: "server misbehaving", Name: "h", IsTimeout: true}),
		},
		"error wraps": {
			op("dial", errors.New("connection refused")), io.EOF, nodeerror.ErrNoReply,
			op("remote error", errors.New("tls: internal error")), op("read", errors.New("certificate")),
		},
		`error wraps "no such host (check the hostname of this node)"`: {
			wrapped(op("dial", &net.DNSError{Err: "no such host", Name: "h", IsNotFound: true})),
		},
		"error permanent wraps": {
			tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
			&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
			op("remote error", errors.New("tls: certificate required")), op("remote error", errors.New("tls: error decrypting message")),
		},
		"replica permanent wraps":   {nodeerror.ErrReplica},
		"duplicate permanent wraps": {wrapped(nodeerror.ErrDuplicate)},
	} {
		for _, err := range errs {
			explained, permanent := nodeerror.Explain(err)
			again, _ := nodeerror.Explain(explained)
			var got outcome
			got.addError(explained)
			got.addIf(permanent, "permanent")
			got.addIf(errors.Is(explained, err), "wraps")
			got.addIf(!errors.Is(again, explained) && again.Error() != explained.Error(), "changes-again")
			(&nodeFixture{testEnv: &testEnv{t: t}}).requireOutcome(err.Error(), got, expected)
		}
	}
}

// stubClient is a driver.Client with fixed replies, keyed by the first two words of a command.
type stubClient struct {
	driver.Client
	answers stubConn
}

func (c stubClient) Connect() driver.Conn { return c.answers }
func (stubClient) Target() driver.Target  { return driver.Target{Name: "scripted"} }
func (stubClient) Closed() bool           { return false }
func (stubClient) Close()                 {}

type stubConn map[string]any

func (stubConn) Close(bool) {}
func (answers stubConn) Do(_ context.Context, commands [][]any, results []wire.Result) error {
	for i, words := range commands {
		results[i].Value = answers[fmt.Sprint(words[0], " ", words[1])]
		switch {
		case results[i].Value != nil:
		case words[0] == "info":
			results[i].Value = ""
		default:
			results[i].Value = []any{} // This tells the handshake that no command is missing.
		}
	}
	return nil
}

// The restart guard cannot detect a restart if the server has no replication ID or scripts may not call INFO. The error
// recommends WithBestEffort.
func TestServersWithoutIdentity(t *testing.T) {
	t.Parallel()
	const role = "role:master\r\n"
	for _, answers := range []stubConn{
		{"info replication": role},
		{"info replication": role + "master_replid:" + strings.Repeat("0", 40)},
		{"info replication": role + "master_replid:1234", fmt.Sprint("eval ", wire.MissingCommandsProbe()[1]): []any{"INFO"}},
	} {
		answers["info server"] = "run_id:1\r\n"
		for _, guard := range []bool{true, false} {
			node := New(stubClient{answers: answers}, nodeapi.Options{Timeout: realNodeTimeout, Rules: protocol.Rules{Guard: guard, MaxTTL: time.Minute, N: 1}})
			defer node.Close()
			f := &nodeFixture{testEnv: &testEnv{t: t}, Node: node}
			f.run(`canguard -> config "WithBestEffort"`)
			if guard {
				f.run(`check -> config "WithBestEffort"`)
				f.run(`acquire k mine -> unknown config permanent unsent "WithBestEffort"`)
			}
		}
	}
}

// stalePool is a Client whose pool hands out closed connections first, as go-redis does under TLS.
type stalePool struct {
	stubClient
	closedCount *int
}

func (p stalePool) Connect() driver.Conn {
	if *p.closedCount == 0 {
		return p.answers
	}
	*p.closedCount--
	return closedConn{}
}

type closedConn struct{}

func (closedConn) Close(bool)                                       {}
func (closedConn) Do(context.Context, [][]any, []wire.Result) error { return io.EOF }

func TestClosedConnectionsOfThePoolAreSkipped(t *testing.T) {
	t.Parallel()
	pool := stalePool{stubClient: stubClient{answers: stubConn{"info replication": "role:master\r\n"}}, closedCount: new(int)}
	n := New(pool, nodeapi.Options{Timeout: realNodeTimeout})
	defer n.Close()
	require.Equal(t, "the first check", n.Check(t.Context()), nil)
	*pool.closedCount = 2
	require.Equal(t, "with two closed connections", n.Check(t.Context()), nil)
	*pool.closedCount = 100
	require.Equal(t, "with a server that closes every connection", n.Check(t.Context()), io.EOF)
}
