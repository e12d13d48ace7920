package nodeerror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"

	"github.com/quorumlock/redlock/internal/keyspace"
)

const (
	permissionsAdvice = "the ACL user needs +info +eval +evalsha, the commands used by the lock scripts (+set +get " +
		"+del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish), " +
		"and access to the lock keys and " + keyspace.LibraryPattern +
		"; release notifications require +subscribe and &" + keyspace.LibraryPattern +
		"; a namespace requires access to the keys and channels that begin with the namespace; " +
		"the witness guard requires +object|encoding +append; " +
		"a cluster requires access to the keys and channels that begin with " +
		keyspace.HashTagPrefix + ", and +spublish +ssubscribe"
	unknownCommandAdvice = "the node does not support this command: the command was renamed, " +
		"or the server is a Sentinel or is not Redis"
	scriptCommandAdvice = unknownCommandAdvice + "; if the server does not allow INFO in scripts, " +
		"add ?guard=witness to the URL (WithWitnessGuard)"
	credentialsAdvice = "check the username and password for this node"
	databaseAdvice    = "the database does not exist on this node: check the database number in the URL or " +
		"the client options"
	undeclaredKeysAdvice = "start Dragonfly with --default_lua_flags=allow-undeclared-keys"
)

const wrongTypePrefix = "WRONGTYPE"

// IsWrongType reports whether a server has refused a command because a key has another type.
func IsWrongType(err error) bool { return lookUpServerError(err).prefix == wrongTypePrefix }

// withQuotedKey quotes and truncates the key that acquire-all.lua appends to a WRONGTYPE reply, because a key may have
// 64 KiB and contain control characters. It returns any other error unchanged.
func withQuotedKey(err error) error {
	const endOfReply = "wrong kind of value"
	reply, isBareReply := err.(ServerError)
	if !isBareReply {
		return err // The parentheses may contain advice.
	}
	start, key, hasKey := strings.Cut(reply.Error(), endOfReply+" (")
	if !hasKey {
		return err
	}
	key = strings.TrimSuffix(key, ")")
	return &cutError{text: fmt.Sprintf("%s%s (key %.100q)", start, endOfReply, key), whole: err}
}

// knownServerError describes the Redis errors whose text begins with prefix, after any "ERR ".
type knownServerError struct {
	prefix string
	// advice is set for a permanent error, and says what to correct.
	advice string
	scope  scope
}

// scope says what a Redis error is about. The zero value stands for a setting of the server or the client.
type scope int

const (
	// scopeKey is possibly a single key of the command.
	scopeKey scope = iota + 1
	// scopeSession is the login, or the server's role or state. A failover or new credentials can change those.
	scopeSession
)

// knownServerErrors lists the Redis errors that need special treatment. All others, such as OOM, BUSY,
// CLUSTERDOWN and MISCONF, are simply retried.
var knownServerErrors = []knownServerError{
	{prefix: "NOAUTH", scope: scopeSession, advice: "configure the client with a password"},
	// ElastiCache, Memorystore and Azure reject an expired token with this text too.
	{prefix: "WRONGPASS", scope: scopeSession, advice: credentialsAdvice},
	{prefix: "AUTH", scope: scopeSession, advice: credentialsAdvice},
	{prefix: "Client sent AUTH", scope: scopeSession, advice: "this node has no password set: " +
		"remove the password from the client configuration"},
	{prefix: "invalid password", scope: scopeSession, advice: "check the password for this node"},
	// ElastiCache reports with the next two texts, and Memorystore with the third, that it cannot check a token.
	{prefix: "IAM Authentication service", scope: scopeSession},
	{prefix: "Exceeded limit of IAM", scope: scopeSession},
	{prefix: "(ERR_IAM_", scope: scopeSession},
	{prefix: "READONLY", scope: scopeSession, advice: "the node is a replica or is read-only: " +
		"use the address of its master instead"},
	{prefix: "MASTERDOWN", scope: scopeSession},
	{prefix: "LOADING", scope: scopeSession},

	{prefix: "NOPERM", scope: scopeKey, advice: permissionsAdvice},
	// Redis up to 7.0 reports a missing permission inside a script with this text.
	{prefix: "The user executing the script can't", scope: scopeKey, advice: permissionsAdvice},
	// Redis 7.2 and later report a missing permission inside a script with this text.
	{prefix: "ACL failure in script", scope: scopeKey, advice: permissionsAdvice},
	{prefix: wrongTypePrefix, scope: scopeKey, advice: "a key with this name already exists with a different type and " +
		"was not modified: unless it is another library's lock, choose another lock name or key prefix"},
	{prefix: "MOVED", scope: scopeKey, advice: ClusterMemberAdvice},
	{prefix: "CROSSSLOT", scope: scopeKey, advice: ClusterMemberAdvice},

	{prefix: "DB index is out of range", advice: databaseAdvice},
	{prefix: "invalid DB index", advice: databaseAdvice},
	{prefix: "unknown command", advice: unknownCommandAdvice},
	// Redis reports an unknown command inside a script with this text.
	{prefix: "Unknown Redis command", advice: scriptCommandAdvice},
	// Valkey reports an unknown command inside a script with this text.
	{prefix: "Unknown command", advice: scriptCommandAdvice},
	{prefix: "This Redis command is not allowed from script", advice: scriptCommandAdvice},
	// Without fencing, the handshake accepts a Redis that lacks ZADD GT. Locks above the MaxTTL then fail with this text.
	{prefix: "syntax error", advice: "the restart guard requires ZADD GT (added in Redis 6.2) for this operation: " +
		"use Redis 7 or later, or Valkey; " +
		BestEffortAdvice},
	{prefix: "DENIED", advice: "the node is in protected mode: configure a password or bind address on the server"},
}

// adviceByDeniedCommand maps a Redis command to the advice to give if the user may not run it. These
// commands are needed only with certain client options.
var adviceByDeniedCommand = map[string]string{
	"select":  "to use a database other than 0, the ACL user needs +select",
	"cluster": "on a cluster, the ACL user needs +cluster|slots +cluster|nodes",
	"client":  "to set client_name, the ACL user needs +client|setname",
}

// scriptErrorPrefix matches what Redis before 7.0 puts before the error of a command in a script:
// "ERR Error running script (call to f_…): @user_script:6: @user_script: 6: -READONLY …".
// miniredis has a similar text.
var scriptErrorPrefix = regexp.MustCompile(`^(ERR )?Error \w+ script.*?:\d+: (@user_script: \d+: )?-?`)

// Explain adds advice to an error that somebody has to correct, and reports whether the error is
// permanent. It turns context errors into ErrTimeout, so that callers do not think that their own context
// has ended. It also removes a password that the server has repeated, since the errors of all client libraries pass here.
func Explain(err error) (explained error, permanent bool) {
	if err == ErrTimeout { // This frequent case skips the costly checks below.
		return err, false
	}
	err = WithoutPassword(err)
	if errors.As(err, new(ServerError)) {
		advice := lookUpServerError(err).advice
		if advice == "" {
			return err, false
		}
		if advice == undeclaredKeysAdvice {
			err = fmt.Errorf("%w: %w", ErrConfig, err)
		}
		if errors.As(err, new(deniedInHandshake)) {
			advice += "; " + BestEffortAdvice
		}
		return WithAdvice(withQuotedKey(err), advice), true
	}
	var dnsErr *net.DNSError
	switch {
	case errors.Is(err, ErrDuplicate), errors.Is(err, ErrReplica), errors.Is(err, ErrConfig):
		return err, true
	case errors.As(err, new(tls.RecordHeaderError)):
		return WithAdvice(err, "TLS is not enabled on this port: use redis://, a client without a TLSConfig, "+
			"or the server's TLS port"), true
	case isUntrustedServerCertificate(err):
		return WithAdvice(err, "the certificate is not trusted or was issued for a different host: for a private CA, "+
			"add ?cacert=ca.pem to the URL or set RootCAs in the TLSConfig; "+
			"?skip_verify=true (InsecureSkipVerify) accepts any certificate, "+
			"but allows an attacker on the network path to read the password and forge votes"), true
	case isRejectedClientCertificate(err):
		return WithAdvice(err, "the node rejected the client certificate: provide a certificate signed by a CA that "+
			"the node trusts"), true
	case errors.As(err, &dnsErr) && dnsErr.IsNotFound:
		return WithAdvice(err, "check the hostname of this node"), false
	case err == context.DeadlineExceeded, err == context.Canceled:
		return ErrTimeout, false
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), isSocketTimeout(err):
		return fmt.Errorf("%w: %v", ErrTimeout, err), false
	}
	return err, false
}

// ExplainFirstContact is [Explain] for a node that has never replied. It adds a hint that client and
// server may disagree about TLS. Such a mismatch causes no clear error: a Redis without TLS stays silent
// after the TLS greeting, and a Redis with TLS just closes a plain connection.
func ExplainFirstContact(err error, usesTLS bool) (explained error, permanent bool) {
	explained, permanent = Explain(err)
	switch {
	case !usesTLS && IsClosedByServer(err):
		explained = WithAdvice(explained, "the node has not responded yet and may require TLS: if so, "+
			"use rediss:// or set the client's TLSConfig")
	case usesTLS && errors.Is(explained, ErrTimeout):
		explained = WithAdvice(explained, "the node has not responded yet and may not support TLS on this port: "+
			"in that case, use redis:// or remove the client's TLSConfig")
	case usesTLS && IsClosedByServer(err):
		explained = WithAdvice(explained, "the node has not responded yet and may require a client certificate")
	}
	return explained, permanent
}

// WithAdvice wraps err, and appends the advice to its text in parentheses.
func WithAdvice(err error, advice string) error { return fmt.Errorf("%w (%s)", err, advice) }

// lookUpServerError returns what is known about the Redis error in err. The result is zero if there is none, or
// if it is not listed.
func lookUpServerError(err error) knownServerError {
	var serverErr ServerError
	if !errors.As(err, &serverErr) {
		return knownServerError{}
	}
	text := scriptErrorPrefix.ReplaceAllString(serverErr.Error(), "")
	text = strings.TrimPrefix(text, "ERR ") // Some client libraries have removed it already.
	for command, advice := range adviceByDeniedCommand {
		if strings.HasPrefix(text, "NOPERM") && strings.Contains(text, "'"+command) {
			return knownServerError{advice: advice}
		}
	}
	for _, known := range knownServerErrors {
		if strings.HasPrefix(text, known.prefix) {
			return known
		}
	}
	// Dragonfly writes "script tried accessing undeclared key", after a prefix that depends on how the script passes it on.
	// Redis 8 and Valkey use the same words in a transient error while a hash slot is migrated.
	if strings.Contains(text, "undeclared key") && !strings.Contains(text, "during rehashing") {
		return knownServerError{scope: scopeKey, advice: undeclaredKeysAdvice}
	}
	return knownServerError{}
}

// isUntrustedServerCertificate reports whether the client rejected the server's certificate. It
// checks for the x509 errors too, because go-redis may strip the wrapper that crypto/tls adds.
func isUntrustedServerCertificate(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.As(err, new(x509.UnknownAuthorityError)) ||
		errors.As(err, new(x509.HostnameError)) ||
		errors.As(err, new(x509.CertificateInvalidError))
}

// isRejectedClientCertificate reports whether the server demands a client certificate that it did
// not get. With TLS 1.3 the server says so only after the client's handshake. A client that writes
// to the closed connection before it reads sees a bare reset, and then this function cannot tell.
func isRejectedClientCertificate(err error) bool {
	var netErr *net.OpError
	if !errors.As(err, &netErr) || netErr.Op != "remote error" {
		return false
	}
	text := netErr.Err.Error()
	// Decryption fails if the certificate was signed by another authority with the same name.
	return strings.Contains(text, "certificate") || strings.Contains(text, "error decrypting message")
}

// IsClosedByServer reports whether the server closed the connection without giving a reason.
func IsClosedByServer(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
}

// isSocketTimeout reports whether a socket timed out. The deadline of a socket passes together
// with the node timeout, and either may be noticed first.
func isSocketTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}
