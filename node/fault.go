package node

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
	"time"
)

// Errors of a node, in addition to those of Redis and of the network.
var (
	// ErrTimeout: the node was silent for the node timeout, or was so far behind that the others
	// had decided by then.
	ErrTimeout = errors.New("no answer within the node timeout")
	// ErrDuplicate: two of the configured nodes are the same server, whose vote would
	// count twice.
	ErrDuplicate = errors.New("redlock: two of the nodes are the same server")
	// ErrReplica: the node is a replica. Its vote would only repeat that of its master.
	ErrReplica = errors.New("is a replica: list its master instead")
	// ErrConfig: the clients of the node use different settings, or the server is set up
	// in a way that is not safe for locks.
	ErrConfig = errors.New("redlock: configuration")
	// ErrClientConfig is the ErrConfig for a mistake in the client's own list of
	// nodes or settings. Healthy nodes do not make up for it.
	ErrClientConfig = fmt.Errorf("%w", ErrConfig)
	// ErrQuarantine: the node has no vote, because it may have forgotten locks that have
	// not expired yet, or because one of its replicas is missing or lags. Where the end is known, the
	// error has a method Left() time.Duration.
	ErrQuarantine = errors.New("in quarantine")
	// ErrWithdrawn: the request was not sent, because its release came first. This is no
	// fault of the node.
	ErrWithdrawn = errors.New("withdrawn before it was sent")
	// ErrClosed: the node was closed.
	ErrClosed = errors.New("closed")

	errClientClosed = fmt.Errorf("%w: the client was closed: close it after the Locker, and make a new one", ErrClientConfig)
	errSentinel     = fmt.Errorf("%w: this is a Sentinel, which keeps no locks: list the masters, or give redlock.New a redis.NewFailoverClient for each group", ErrConfig)

	errDoubt    = fmt.Errorf("%w: %s", ErrQuarantine, causeDataLoss)
	errEvicted  = fmt.Errorf("%w: %s", ErrQuarantine, causeEviction)
	errNew      = fmt.Errorf("has just been admitted, and is %w", ErrQuarantine)
	errBehind   = errors.New("is out of quarantine and catching up with the tokens of the others")
	errResuming = errors.New("another Resume has the lock there, and may still fail: try again")
	errDouble   = errors.New("was promoted a moment ago, and the old master may still grant locks; or it has evicted keys, which counts the same behind Sentinel")
	errAlone    = fmt.Errorf("%w: it has lost sight of a replica, which Sentinel may have made a master, and votes when all its replicas keep up again (if one is gone for good, delete the key redlock:identity on this node)", ErrQuarantine)
	errNoReply  = errors.New("the client returned no reply")
)

// These are the causes of a quarantine, as errors give them.
const (
	causeDataLoss = "it is new, or restarted, or lost its data, and may have forgotten locks"
	causeEviction = "it evicts keys, or has been set to, and may have forgotten locks: give it more memory, or set maxmemory-policy noeviction"
)

// quarantineError is an ErrQuarantine whose end is known.
type quarantineError struct {
	left  time.Duration
	cause string
}

func (q quarantineError) Left() time.Duration { return q.left }
func (q quarantineError) Unwrap() error       { return ErrQuarantine }
func (q quarantineError) Error() string {
	return fmt.Sprintf("%v for another %v: %s", ErrQuarantine, q.left, q.cause)
}

const permissions = "the user needs +info +eval +evalsha, the commands that scripts call (+set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish), to be woken +subscribe and the channels &redlock:*, and the key patterns of the lock names and of redlock:*"

const unknown = "the node does not know this command (renamed, or a Sentinel, or not a Redis)"

const ofCluster = "the node is part of a Redis Cluster: pass a redis.ClusterClient for the whole cluster as one node, or use masters that are not clustered"

// hints are the permanent faults, each with the start of Redis's message and with advice
// for the user. All other faults end by themselves: OOM, LOADING, BUSY, MASTERDOWN,
// CLUSTERDOWN, MISCONF and the like.
var hints = []struct{ prefix, hint string }{
	{"NOAUTH", "give the client a password"},
	{"WRONGPASS", "check the user name and password of this node"},
	{"ERR AUTH", "check the user name and password of this node"},
	{"ERR Client sent AUTH", "this node has no password set: leave it out"},
	{"ERR invalid password", "check the password of this node"},
	{"ERR DB index is out of range", "this node has no such database: check the number in the URL"},
	{"ERR invalid DB index", "this node has no such database: check the number in the URL"},
	{"NOPERM", permissions},
	{"The user executing the script can't", permissions}, // NOPERM in a script, until Redis 7.0
	{"ACL failure in script", permissions},               // the same since Redis 7.2
	{"READONLY", "the node is a replica or read-only: list its master instead"},
	{"WRONGTYPE", "a key of this name exists with another type and was left alone: choose another name or key prefix"},
	{"MOVED", ofCluster},
	{"CROSSSLOT", "the node is part of a Redis Cluster: pass a redis.ClusterClient for the whole cluster as one node, and give names that are locked as one set a common {tag}"},
	{"ERR unknown command", unknown},
	{"Unknown Redis command", unknown}, // in a script
	{"Unknown command", unknown},       // the same in Valkey
	{"DENIED", "the node is in protected mode: set a password or bind address there"},
	{"section (", "this is a plain miniredis, which lacks what locks need: start the nodes of tests with package redlocktest"},
}

// ofOptions are the permissions that only some client options need, by command.
var ofOptions = map[string]string{
	"select": "for a database other than 0, as in …/1, the user needs +select",
	"client": "for a client_name the user needs +client|setname",
}

// inScript matches what Redis before 7.0 puts before the error of a command in a script:
// "ERR Error running script (call to f_…): @user_script:6: @user_script: 6: -READONLY …".
// miniredis has a similar text.
var inScript = regexp.MustCompile(`^ERR Error \w+ script.*?:\d+: (@user_script: \d+: )?-?`)

// explain makes an error useful for the user: it adds advice to a fault that somebody has
// to correct. permanent says that waiting does not help. The result never matches a
// context error, since only the end of the caller's own context may do so.
func explain(err error) (explained error, permanent bool) {
	if err == ErrTimeout { // the usual one, and asked for often
		return err, false
	}
	var fromRedis ServerError
	var lookup *net.DNSError
	if errors.As(err, &fromRedis) {
		text := inScript.ReplaceAllString(fromRedis.Error(), "")
		for name, needs := range ofOptions {
			if strings.HasPrefix(text, "NOPERM") && strings.Contains(text, "'"+name) {
				return fmt.Errorf("%w (%s)", err, needs), true
			}
		}
		for _, h := range hints {
			if strings.HasPrefix(text, h.prefix) || strings.HasPrefix(text, "ERR "+h.prefix) {
				return fmt.Errorf("%w (%s)", err, h.hint), true
			}
		}
		return err, false
	}
	switch {
	case errors.Is(err, ErrDuplicate), errors.Is(err, ErrReplica), errors.Is(err, ErrConfig):
		return err, true
	case errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%w (this port does not speak TLS: use redis:// or the TLS port)", err), true
	case untrusted(err):
		return fmt.Errorf("%w (the certificate is not trusted or names another host: if its authority is your own, add ?cacert=ca.pem to the URL, or RootCAs to the TLSConfig)", err), true
	case unwelcome(err):
		return fmt.Errorf("%w (the node does not accept the client's certificate: give one that its authority has signed)", err), true
	case errors.As(err, &lookup) && lookup.IsNotFound:
		return fmt.Errorf("%w (check the host name of this node)", err), false
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), timedOut(err):
		if err == context.DeadlineExceeded || err == context.Canceled {
			return ErrTimeout, false
		}
		return fmt.Errorf("%w: %v", ErrTimeout, err), false
	}
	return err, false
}

// explain adds what is known about this node. A port without TLS cannot be told from a
// silent node: Redis reads the start of TLS as a line without an end, and waits for more.
// A server that ends the connection may want TLS, or may have refused the client's
// certificate, see unwelcome.
func (r *Redis) explain(err error) (explained error, permanent bool) {
	explained, permanent = explain(err)
	switch {
	case r.met.Load():
	case !r.target.TLS && hungUp(err):
		explained = fmt.Errorf("%w (it has not answered yet: does this port want TLS? if so use rediss://)", explained)
	case !r.target.TLS:
	case errors.Is(explained, ErrTimeout):
		explained = fmt.Errorf("%w (it has not answered yet: does this port speak TLS? if not use redis://)", explained)
	case hungUp(err):
		explained = fmt.Errorf("%w (it has not answered yet: does it want a client's certificate?)", explained)
	}
	return explained, permanent
}

// deposed reports whether a server refuses writes because another one is the master. It is
// a replica by now, or its replicas follow another master, which Sentinel may have named
// long ago.
func (r *Redis) deposed(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "READONLY") || r.target.Failover && strings.Contains(err.Error(), "NOREPLICAS"))
}

// untrusted reports whether the certificate of the server was not accepted. go-redis may
// have removed the error that crypto/tls puts around the reason.
func untrusted(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(x509.UnknownAuthorityError)) ||
		errors.As(err, new(x509.HostnameError)) || errors.As(err, new(x509.CertificateInvalidError))
}

// unwelcome reports whether the server wants another client certificate, or any at all.
// With TLS 1.3 the server says so only in answer to the first request. That answer may be
// lost, and the connection reset.
func unwelcome(err error) bool {
	var fromNet *net.OpError
	if !errors.As(err, &fromNet) || fromNet.Op != "remote error" {
		return false
	}
	text := fromNet.Err.Error()
	return strings.Contains(text, "certificate") || strings.Contains(text, "error decrypting message") // signed by another authority of the same name
}

// hungUp reports whether the server ended the connection without a reason.
func hungUp(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
}

// timedOut reports whether a socket timed out. Its time ends together with the node
// timeout, and either may be noticed first.
func timedOut(err error) bool {
	var fromNet net.Error
	return errors.As(err, &fromNet) && fromNet.Timeout()
}

// answered reports whether err is an answer of the server. Otherwise the command may or
// may not have been executed.
func answered(err error) bool {
	return err == nil || errors.As(err, new(ServerError))
}
