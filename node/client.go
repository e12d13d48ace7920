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

// Client adapts a Redis client library for use by a Locker. It sends batches of commands to one master, reads their
// replies, and subscribes to channels. All methods must be safe for concurrent use.
//
// A Client must return what the server has replied. Each script echoes a random number from its command, and the Locker
// ignores a result that lacks the right number, so a reply that was given to the wrong command cannot grant a lock.
type Client interface {
	// Target describes the server that the client connects to.
	Target() Target
	// Connect returns a dedicated connection, which may be opened lazily on first use.
	Connect() Conn
	// Subscribe listens on a channel until ctx is cancelled or the connection fails. It calls onSubscribed once the
	// server confirms the subscription, and onMessage for each message. If nothing is received for maxSilence,
	// Subscribe must check that the server is still responsive.
	Subscribe(
		ctx context.Context, channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
	) error
	// Closed reports whether the application has closed the underlying client, making it unusable.
	Closed() bool
	// Close releases the resources that the Client created. It leaves the application's client open.
	Close()
}

// Teller is a Client that reports each write to its connections. Because an application may exit immediately after
// Unlock, Unlock uses these reports to wait until the release request has been written. If the Client does not
// implement Teller, Unlock must wait for the reply instead.
type Teller interface {
	Client
	// Tell registers the onWrite callback. It is called once, before Connect. Every connection returned by Connect must
	// call onWrite after each write (see [Telling]), unless the connection has already been closed.
	Tell(onWrite func())
}

// Telling wraps conn to call onWrite after each write, as required by [Teller]. The wrapper still exposes the
// underlying socket, which go-redis inspects before reusing an idle connection.
func Telling(conn net.Conn, onWrite func()) net.Conn { return driver.ReportWrites(conn, onWrite) }

// Conn is an ordered connection to a server: commands are executed in the order in which they were sent, and no command
// is sent twice. The interface has two methods:
//
//	Do(ctx context.Context, commands [][]any, results []Result) error
//	Close(reusable bool)
//
// Do sends the commands as one pipeline and stores each reply at the corresponding index of results. Errors returned by
// the server match [ServerError]. If a command receives no reply, its Result is empty or contains a different kind of
// error, and the command may or may not have been executed. Do must return by the deadline of ctx. It must read the
// deadline from ctx.Deadline, because ctx.Done is not necessarily closed when the deadline passes.
//
// Close closes the connection. If reusable is true, the Client may retain the connection for the next Connect.
//
// The node validates the server only once, so a Conn must remain connected to the same server for its entire lifetime.
// After a connection failure, Do must return an error instead of reconnecting, because the address may now point to a
// different server. A Conn may reconnect only if its client's [Target] has Pooled set.
type Conn = driver.Conn

// DuplexConn is a [Conn] that supports multiple pipelines in flight, so that a request on a high-latency link does not
// have to wait for the reply to the previous batch. It adds one method:
//
//	Exchange(ctx context.Context, commands [][]any, results []Result, onWritten func()) error
//
// Exchange is like Do, but calls onWritten once all of its commands have been written to the socket. The next Exchange
// may start as soon as onWritten is called or the current call returns, and the server must execute the pipelines in
// the order in which they started. onWritten may be called from any goroutine, but at most once and never after
// Exchange has returned. If it is never called, the connection carries one pipeline at a time.
//
// A pipeline's deadline is extended by the time it spends waiting for the results of earlier pipelines. If the
// connection fails or a pipeline times out, all later pipelines must fail, including any that have not started yet. Do
// and Close are called only while no Exchange is in progress. The node does not use [Teller] reports for a DuplexConn.
type DuplexConn = driver.DuplexConn

// Result is the reply to a single command. It has the following fields:
//
//	Value any   an int64, a string, or a []any containing these types and errors
//	Err   error the error returned by the server, or the reason no reply was received
type Result = wire.Result

// ServerError is the interface implemented by errors that the server returned. Like go-redis errors, it has the marker
// method RedisError() in addition to Error.
type ServerError = nodeerror.ServerError

// WithoutPassword redacts the error that a server returns when it does not recognize the AUTH or HELLO command. It
// removes the echoed arguments, which include the password. If the server's error is a [ServerError], the result is
// also a ServerError, and any wrapping errors are dropped. All other errors, and nil, are returned unchanged.
//
// A node applies this redaction to every error from its [Client]. A Client needs to call WithoutPassword only if
// applications also use that Client directly.
func WithoutPassword(err error) error { return nodeerror.WithoutPassword(err) }

// Target describes a server using the information available before its first response. It has the following fields:
//
//	Name     string the name used in errors: the server's address, without a password
//	DB       int    the database number; the same key in two databases represents two separate locks
//	TLS      bool   connections are encrypted
//	Failover bool   the client discovers the current master through Sentinel
//	Deaf     bool   the client does not support subscriptions
//	Cluster  bool   the client connects to multiple servers, any of which may respond
//	Pooled   bool   a Conn may use a different connection for each batch, so the node checks the server's
//	                identity in every batch
type Target = driver.Target

// NoConn is a net.Conn that represents a failed dial. Its only field, Err, is returned by every Read and Write.
//
// A dialer should return a NoConn instead of an error. When a dialer returns an error, go-redis writes to its
// process-wide logger and keeps avoiding the node for another second after the node has recovered.
type NoConn = driver.NoConn

// ParseURL is like [redis.ParseURL], but supports the [address formats] of redlock.Open. The additional URL options
// include three TLS options that correspond to redis-cli flags. Each is the percent-encoded path of a PEM file:
//
//	cacert  the CA certificates used to verify the server, instead of the system roots
//	cert    the client certificate and its certificate chain
//	key     the private key for the client certificate
//
// ParseURL reads the files immediately to detect configuration errors early. They are read again for each connection to
// support certificate rotation. If a file is unusable, the error matches [ErrCertificate]. Errors never include
// passwords.
//
// The returned options include a Dialer if the address specifies cacert, ssl_check_hostname=false, or a username
// without a password. The Dialer picks up later changes to the returned options, but not changes to a copy.
//
// ParseURL returns an error for addresses that redis.Options cannot represent: cluster addresses, Sentinel addresses,
// and addresses with the namespace, guard or groups option. Unlike redis.ParseURL, it also rejects an empty host.
//
// [address formats]: https://github.com/quorumlock/redlock/blob/main/docs/reference.md#addresses
func ParseURL(raw string) (*redis.Options, error) { return address.ParseOptions(raw) }
