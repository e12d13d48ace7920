package nodeerror

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// serverError is an error reply from a Redis server.
type serverError string

func (serverError) RedisError()     {}
func (e serverError) Error() string { return string(e) }

// redis6ScriptPrefix precedes errors raised inside a script on Redis versions before 7.0.
const redis6ScriptPrefix = "ERR Error running script (call to f_0123456789abcdef0123456789abcdef01234567): @user_script:6: "

// Each server error must be classified as permanent, and wrapped with advice that contains the map key.
func TestPermanentServerErrors(t *testing.T) {
	t.Parallel()
	const readOnly = "READONLY You can't write against a read only replica."
	const wrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"
	const aclDenial = "The user executing the script can't run this command or subcommand "
	for advice, texts := range map[string][]string{
		"password": {
			"NOAUTH Authentication required.", "NOAUTH HELLO must be called with the client already authenticated",
			"WRONGPASS invalid username-password pair or user is disabled.", "ERR Client sent AUTH, but no password is set",
			"ERR AUTH <password> called without any password configured for the default user.", "ERR invalid password",
		},
		"+evalsha": {
			"NOPERM this user has no permissions to run the 'evalsha' command", "ERR " + aclDenial + "script: 01, on …",
			"ERR ACL failure in script: User u has no permissions to run the 'set' command script: …",
			redis6ScriptPrefix + "@user_script: 6: " + aclDenial,
		},
		"master": {
			readOnly, redis6ScriptPrefix + "@user_script: 6: -" + readOnly,
			"ERR Error running script (call to 0123): @user_script:2: -" + readOnly, // Dragonfly
		},
		"a different type": {
			wrongType, wrongType + " script: 01, on …", redis6ScriptPrefix + wrongType,
			"ERR Error compiling script (new function): :9: " + wrongType, // miniredis
		},
		"database":                {"ERR DB index is out of range", "ERR invalid DB index"},
		"access to the lock keys": {"NOPERM No permissions to access a key"},
		"Cluster":                 {"MOVED 3999 127.0.0.1:6381", "CROSSSLOT Keys in request don't hash to the same slot"},
		"command":                 {"ERR unknown command 'evalsha', with args beginning with: "},
		"?guard=witness":          {"ERR Unknown Redis command called from script", "ERR This Redis command is not allowed from script"},
		"Redis 6.2":               {redis6ScriptPrefix + "ERR syntax error"},
		"protected":               {"DENIED Redis is running in protected mode because protected mode is enabled"},
	} {
		for _, text := range texts {
			for _, err := range []error{serverError(text), fmt.Errorf("failed to authenticate: %w", serverError(text))} {
				explained, permanent := Explain(err)
				_, added, _ := strings.Cut(explained.Error(), text)
				if !permanent || !strings.Contains(added, advice) || !errors.Is(explained, serverError(text)) {
					t.Errorf("%v, permanent %v; want it wrapped, with %q", explained, permanent, advice)
				}
			}
		}
	}
}

func TestTransientServerErrorsAreLeftUnchanged(t *testing.T) {
	t.Parallel()
	const full = "OOM command not allowed when used memory > 'maxmemory'."
	for _, text := range []serverError{
		full, redis6ScriptPrefix + "@user_script: 6: -" + full, "LOADING Redis is loading the dataset in memory",
		"BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
		"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
		"CLUSTERDOWN Hash slot not served", "TRYAGAIN Multiple keys request during rehashing of slot", "ASK 3999 127.0.0.1:6381",
		"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
		"NOREPLICAS Not enough good replicas to write.", "ERR max number of clients reached",
		"EXECABORT Transaction discarded because of previous errors.", "ERR something of the value WRONGTYPE",
	} {
		require.Equal(t, "error and whether it is permanent", fmt.Sprint(Explain(text)), fmt.Sprint(text.Error(), false))
	}
}

// A session fault is an error that a new connection may not have, for example after a failover or a credential
// rotation.
func TestSessionFaults(t *testing.T) {
	t.Parallel()
	for _, err := range []error{
		ErrReplica, serverError("READONLY You can't write"), serverError("MASTERDOWN Link"), serverError("LOADING Redis is loading"),
		serverError("NOAUTH Authentication required."), serverError("ERR WRONGPASS invalid username-password pair"),
		serverError("ERR invalid password"), serverError("invalid password"), serverError("ERR IAM Authentication service is not available"),
		serverError("ERR Exceeded limit of IAM Authentication requests"), serverError("ERR (ERR_IAM_OTHER) Memorystore"),
		x509.UnknownAuthorityError{}, x509.CertificateInvalidError{Reason: x509.Expired}, tls.RecordHeaderError{},
		&net.OpError{Op: "remote error", Err: errors.New("tls: expired certificate")},
	} {
		explained, _ := Explain(err)
		require.Equal(t, explained.Error(), IsSessionFault(explained), true)
	}
	for _, err := range []error{
		nil, io.EOF, ErrDuplicate, ErrConfig, serverError("NOPERM No permissions to access a key"), serverError("WRONGTYPE Operation"),
	} {
		require.Equal(t, fmt.Sprint(err), IsSessionFault(err), false)
	}
}

func TestUntrustedCertificateErrorSuggestsBothRemedies(t *testing.T) {
	t.Parallel()
	explained, _ := Explain(x509.UnknownAuthorityError{})
	for _, phrase := range []string{"cacert=", "skip_verify=true", "read the password and forge votes"} {
		require.ErrorContains(t, explained, phrase)
	}
}
