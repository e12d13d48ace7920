package node

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Client is what a [Redis] needs of a client library: it sends batches, reads their replies, and
// subscribes. [New] makes a Client from a go-redis client, and [NewClient] accepts any other. All
// methods may be called at the same time.
//
// A Client must give each command its own result, or a lock can get two holders. The node checks that for go-redis and
// for the modules rueidis and valkey, but not for a Client of yours, even one that wraps theirs.
type Client interface {
	// Target returns what the client knows about its server.
	Target() Target
	// Connect returns a connection that nobody else uses. The connection may be opened at its first use.
	Connect() Conn
	// Subscribe listens to a channel until ctx ends or the connection breaks. It calls onSubscribed when
	// the server has confirmed the subscription, and onMessage for each message. If the server sends
	// nothing for maxSilence, Subscribe must check that the server still answers.
	Subscribe(
		ctx context.Context, channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
	) error
	// Closed reports whether the program has closed the client, so that it cannot be used any more.
	Closed() bool
	// Close frees what the Client has made itself. It leaves the program's client open.
	Close()
}

// Teller is a Client that reports each write to its connections. Unlock uses this to wait until its
// release has been written, because the program may exit right afterwards. With any other Client, Unlock
// must wait for the reply.
type Teller interface {
	Client
	// Tell registers onWrite, and is called once, before Connect. Each connection from Connect must call
	// onWrite after every write (see [Telling]), except for writes after its Close.
	Tell(onWrite func())
}

// Telling wraps conn so that it calls onWrite after each write, as a [Teller] needs. The wrapper still
// exposes the socket, which go-redis inspects before it reuses an idle connection.
func Telling(conn net.Conn, onWrite func()) net.Conn { return driver.ReportWrites(conn, onWrite) }

// Conn is the interface of an ordered connection to a server: commands are executed in the order in
// which they were sent, and none is sent twice. It has two methods:
//
//	Do(ctx context.Context, commands [][]any, results []Result) error
//	Close(reusable bool)
//
// Do sends the commands as one pipeline, and stores the answer to each at the same index of results.
// Errors of the server match [ServerError]. A command without an answer gets an empty Result or
// another error, and may or may not have been executed. Do must return by the deadline of ctx. It has
// to read that from ctx.Deadline, since ctx.Done may not be closed then.
//
// Close ends the connection. If reusable is true, the Client may keep it for the next Connect.
//
// A Conn leads to one server for its whole life, since the node checks the server only once. After the
// connection has broken, Do returns an error and does not connect again, because the address may lead
// elsewhere now. Only the Conn of a client whose [Target] is Pooled may connect again.
type Conn = driver.Conn

// DuplexConn is a [Conn] that takes further pipelines while earlier ones are unanswered. With it, a request to a distant
// server does not wait for the reply to the batch before it. It has one more method:
//
//	Exchange(ctx context.Context, commands [][]any, results []Result, onWritten func()) error
//
// Exchange is like Do, and calls onWritten once all its commands have been written to the socket. The next Exchange may
// begin from then on, or when this one has returned. The server must execute the pipelines in that order. onWritten
// may be called from any goroutine, at most once, and not after Exchange has returned. If it is never called, the
// connection carries one pipeline at a time.
//
// The deadline for the results is postponed by the time for which a pipeline waits for those of earlier ones. If the
// connection breaks or one pipeline times out, all later ones must fail, also those that are still to begin. Do and Close are called only while no
// Exchange is under way. The node does not use the reports of a [Teller] for such a connection.
type DuplexConn = driver.DuplexConn

// Result is the answer to one command.
//
//	Value any   an int64, a string, or a []any of such values and of errors
//	Err   error the error of the server, or the reason why the command got no answer
type Result = wire.Result

// ServerError is the interface of an error that the server returned. Besides Error it has the marker
// method RedisError(), as the errors of go-redis do.
type ServerError = nodeerror.ServerError

// WithoutPassword cuts the arguments, which include the password, off a server's refusal of an unknown AUTH or HELLO.
// If the refusal is a [ServerError], the result is one too, without the errors that wrapped it. An error that has no
// such refusal, and nil, is returned unchanged.
//
// A node does this for all errors of its [Client]. A Client needs it only if programs also call it directly.
func WithoutPassword(err error) error { return nodeerror.WithoutPassword(err) }

// Target is what is known about a server before it has answered.
//
//	Name     string the server's name in errors: its address, without a password
//	DB       int    the number of the database; the same key in two databases is two locks
//	TLS      bool   the connections are encrypted
//	Failover bool   the client follows the master that Sentinel names
//	Deaf     bool   the client cannot subscribe
//	Cluster  bool   the client talks to many servers, any of which may answer
//	Pooled   bool   a Conn may send each batch over another connection, so the node asks in every
//	                batch which server answers
type Target = driver.Target

// NoConn is a net.Conn that stands for a failed dial. Its one field, Err, is the error that every Read
// and Write returns.
//
// A dialer should return a NoConn instead of an error. After an error, go-redis writes to its log,
// which the whole process shares, and does not use the node for another second after it is back.
type NoConn = driver.NoConn

// ParseURL is [redis.ParseURL] for all the addresses that redlock.Open takes, which docs/reference.md describes.
// Among the further options are three for TLS. Each is the path of a PEM file, percent-encoded. They
// correspond to the options of redis-cli:
//
//	cacert  the authorities that may have signed the server's certificate,
//	        instead of those of the system
//	cert    the client certificate, and the certificates of its authorities
//	key     the private key of the client certificate
//
// ParseURL reads the files at once, so a mistake is found at once. They are read again for each connection,
// since they may be renewed. If a file cannot be used, the error matches [ErrCertificate]. No error shows a
// password.
//
// The result has a Dialer if the address has cacert, ssl_check_hostname=false, or a user name without a
// password. That Dialer follows later changes to the result, but not to a copy of it.
//
// A redis.Options cannot hold the options namespace, guard and groups, nor a cluster or a master behind
// Sentinel. ParseURL returns an error for those.
func ParseURL(raw string) (*redis.Options, error) { return address.ParseOptions(raw) }
