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
)

// said is an error as a server sends it.
type said string

func (said) RedisError()     {}
func (s said) Error() string { return string(s) }

const inScript6 = "ERR Error running script (call to f_0123456789abcdef0123456789abcdef01234567): @user_script:6: " // Redis before 7.0

func TestPermanentServerErrors(t *testing.T) {
	t.Parallel()
	const readOnly = "READONLY You can't write against a read only replica."
	const wrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"
	const mayNot = "The user executing the script can't run this command or subcommand "
	for advice, texts := range map[string][]string{
		"password": {
			"NOAUTH Authentication required.", "NOAUTH HELLO must be called with the client already authenticated",
			"WRONGPASS invalid username-password pair or user is disabled.", "ERR Client sent AUTH, but no password is set",
			"ERR AUTH <password> called without any password configured for the default user.", "ERR invalid password",
		},
		"+evalsha": {
			"NOPERM this user has no permissions to run the 'evalsha' command", "ERR " + mayNot + "script: 01, on …",
			"ERR ACL failure in script: User u has no permissions to run the 'set' command script: …",
			inScript6 + "@user_script: 6: " + mayNot,
		},
		"master": {
			readOnly, inScript6 + "@user_script: 6: -" + readOnly,
			"ERR Error running script (call to 0123): @user_script:2: -" + readOnly, // Dragonfly
		},
		"another type": {
			wrongType, wrongType + " script: 01, on …", inScript6 + wrongType,
			"ERR Error compiling script (new function): :9: " + wrongType, // miniredis
		},
		"database":    {"ERR DB index is out of range", "ERR invalid DB index"},
		"key pattern": {"NOPERM No permissions to access a key"},
		"Cluster":     {"MOVED 3999 127.0.0.1:6381", "CROSSSLOT Keys in request don't hash to the same slot"},
		"command":     {"ERR unknown command 'evalsha', with args beginning with: "},
		"protected":   {"DENIED Redis is running in protected mode because protected mode is enabled"},
		"redlocktest": {"section (server) is not supported"}, // a plain miniredis
	} {
		for _, text := range texts {
			for _, err := range []error{said(text), fmt.Errorf("failed to authenticate: %w", said(text))} {
				explained, permanent := explain(err)
				_, added, _ := strings.Cut(explained.Error(), text)
				if !permanent || !strings.Contains(added, advice) || !errors.Is(explained, said(text)) {
					t.Errorf("%v, permanent %v; want it wrapped, with %q", explained, permanent, advice)
				}
			}
		}
	}
}

func TestPassingServerErrors(t *testing.T) {
	t.Parallel()
	const full = "OOM command not allowed when used memory > 'maxmemory'."
	for _, text := range []said{
		full, inScript6 + "@user_script: 6: -" + full, "LOADING Redis is loading the dataset in memory",
		"BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
		"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
		"CLUSTERDOWN Hash slot not served", "TRYAGAIN Multiple keys request during rehashing of slot", "ASK 3999 127.0.0.1:6381",
		"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
		"NOREPLICAS Not enough good replicas to write.", "ERR max number of clients reached",
		"EXECABORT Transaction discarded because of previous errors.", "ERR something of the value WRONGTYPE",
	} {
		want(t, "explained", fmt.Sprint(explain(text)), fmt.Sprint(text.Error(), false))
	}
}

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
			op("dial", errors.New("connection refused")), io.EOF, errNoReply,
			op("remote error", errors.New("tls: internal error")), op("read", errors.New("certificate")),
		},
		`error wraps "no such host (check the host name of this node)"`: {
			wrapped(op("dial", &net.DNSError{Err: "no such host", Name: "h", IsNotFound: true})),
		},
		"error permanent wraps": {
			tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
			&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
			op("remote error", errors.New("tls: certificate required")), op("remote error", errors.New("tls: error decrypting message")),
		},
		"replica permanent wraps":   {ErrReplica},
		"duplicate permanent wraps": {wrapped(ErrDuplicate)},
	} {
		for _, err := range errs {
			explained, permanent := explain(err)
			again, _ := explain(explained)
			var got outcome
			got.fail(explained)
			got.add(permanent, "permanent")
			got.add(errors.Is(explained, err), "wraps")
			got.add(!errors.Is(again, explained) && again.Error() != explained.Error(), "changes-again")
			(&subject{stage: &stage{t: t}}).expect(err.Error(), got, expected)
		}
	}
}

// The advice is only for nodes that have never answered, and for clients with TLS.
func TestTimeoutsAreNotBlamedOnTLS(t *testing.T) {
	t.Parallel()
	for _, r := range []*Redis{{target: Target{TLS: true}}, {}} {
		r.met.Store(r.target.TLS)
		err, _ := r.explain(context.DeadlineExceeded)
		want(t, "error", err, ErrTimeout)
	}
}

// scripted is a Client with prepared answers of its server, by the first two words of a command.
type scripted struct {
	Client
	answers scriptedConn
}

func (s scripted) Connect() Conn { return s.answers }
func (scripted) Target() Target  { return Target{Name: "scripted"} }
func (scripted) Closed() bool    { return false }
func (scripted) Close()          {}

type scriptedConn map[string]any

func (scriptedConn) Close(bool) {}
func (answers scriptedConn) Do(_ context.Context, commands [][]any, results []Result) error {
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
		{"info replication": role + "master_replid:1234", "eval " + commandsLua: []any{"INFO"}},
	} {
		answers["info server"] = "run_id:1\r\n"
		for _, guard := range []bool{true, false} {
			r := NewClient(scripted{answers: answers}, Options{Timeout: ample, Rules: Rules{Guard: guard, MaxTTL: patience, N: 1}})
			defer r.Close()
			s := &subject{stage: &stage{t: t}, Redis: r}
			s.do(`canguard -> config "WithoutRestartGuard"`)
			if guard {
				s.do(`check -> config "WithoutRestartGuard"`)
				s.do(`acquire k mine -> unknown config permanent unsent "WithoutRestartGuard"`)
			}
		}
	}
}
