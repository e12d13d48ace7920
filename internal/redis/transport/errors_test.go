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

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestOtherErrors(t *testing.T) {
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
			got.fail(explained)
			got.add(permanent, "permanent")
			got.add(errors.Is(explained, err), "wraps")
			got.add(!errors.Is(again, explained) && again.Error() != explained.Error(), "changes-again")
			(&subject{stage: &stage{t: t}}).expect(err.Error(), got, expected)
		}
	}
}

// scripted is a Client with prepared answers of its server, by the first two words of a command.
type scripted struct {
	driver.Client
	answers scriptedConn
}

func (s scripted) Connect() driver.Conn { return s.answers }
func (scripted) Target() driver.Target  { return driver.Target{Name: "scripted"} }
func (scripted) Closed() bool           { return false }
func (scripted) Close()                 {}

type scriptedConn map[string]any

func (scriptedConn) Close(bool) {}
func (answers scriptedConn) Do(_ context.Context, commands [][]any, results []wire.Result) error {
	for i, words := range commands {
		results[i].Value = answers[fmt.Sprint(words[0], " ", words[1])]
		if results[i].Value == nil {
			results[i].Value = []any{} // nothing is missing
		}
	}
	return nil
}

// If scripts may not call INFO, or the server has no identity, nobody would notice a restart.
func TestServersWithoutIdentity(t *testing.T) {
	t.Parallel()
	const role = "role:master\r\n"
	for _, answers := range []scriptedConn{
		{"info replication": role},
		{"info replication": role + "master_replid:" + strings.Repeat("0", 40)},
		{"info replication": role + "master_replid:1234", fmt.Sprint("eval ", wire.MissingCommandsProbe()[1]): []any{"INFO"}},
	} {
		answers["info server"] = "run_id:1\r\n"
		for _, guard := range []bool{true, false} {
			r := New(scripted{answers: answers}, Options{Timeout: ample, Rules: protocol.Rules{Guard: guard, MaxTTL: patience, N: 1}})
			defer r.Close()
			s := &subject{stage: &stage{t: t}, Node: r}
			s.do(`canguard -> config "WithBestEffort"`)
			if guard {
				s.do(`check -> config "WithBestEffort"`)
				s.do(`acquire k mine -> unknown config permanent unsent "WithBestEffort"`)
			}
		}
	}
}

// stalePool is a Client whose pool hands out closed connections first, as go-redis does under TLS.
type stalePool struct {
	scripted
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
	pool := stalePool{scripted: scripted{answers: scriptedConn{"info replication": "role:master\r\n"}}, closedCount: new(int)}
	n := New(pool, Options{Timeout: ample})
	defer n.Close()
	n.monitorTimer.Stop()
	require.Equal(t, "the first check", n.Check(t.Context()), nil)
	*pool.closedCount = 2
	require.Equal(t, "with two closed connections", n.Check(t.Context()), nil)
	*pool.closedCount = 100
	require.Equal(t, "with a server that always hangs up", n.Check(t.Context()), io.EOF)
}
