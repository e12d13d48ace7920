package servercheck

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// proxyAdvice ends the errors about a proxy that interprets commands, and so hides the servers behind it.
const proxyAdvice = "if this is a proxy such as twemproxy or Envoy's redis_proxy, " +
	"connect directly to the masters behind it, or use a plain TCP proxy for each master"

// ErrClosesOnInfo means that the server is a proxy which closes the connection on each command that it does not know.
var ErrClosesOnInfo = nodeerror.UnsafeServer(
	"the server responds to PING but closes the connection on INFO commands, which are required to validate the server",
	proxyAdvice)

var (
	errNoRole = nodeerror.UnsafeServer(
		"INFO replication does not report a role, which is required to distinguish a master from a replica",
		"make sure that no hook modifies the INFO argument; "+proxyAdvice)
	errSeveralShards = nodeerror.UnsafeServer(
		"INFO replication describes multiple servers, but the restart guard requires all keys to be on one server",
		proxyAdvice)
)

// unknownCommand matches how Redis and Envoy refuse a command that they do not know, and captures its name.
var unknownCommand = regexp.MustCompile("(?i)(?:unknown|unsupported) command ['`]([a-z]+)")

// explainRefusedInfo returns an ErrConfig if INFO has failed because the server does not know a command, and
// otherwise err. That command may also be one with which the client library sets up the connection, such as SELECT.
func explainRefusedInfo(err error) error {
	if !nodeerror.ServerReplied(err) {
		return err
	}
	var command string
	switch match := unknownCommand.FindStringSubmatch(err.Error()); {
	case match != nil:
		command = strings.ToUpper(match[1])
	case err.Error() == "invalid request": // Envoy gives this reply, which names no command.
		command = "INFO"
	default:
		return err
	}
	fault := "the server does not support the command " + command + ", which this client requires"
	remedy := "if the command was renamed, restore its original name; " + proxyAdvice
	if command == "INFO" {
		return nodeerror.UnsafeServer(fault, remedy)
	}
	return fmt.Errorf("%w: %s: %s", nodeerror.ErrConfig, fault, remedy)
}

// RawDialer is a driver.Client that can open a connection on which its client library has sent nothing.
type RawDialer interface {
	DialRaw(ctx context.Context) (net.Conn, error)
}

// ExplainClosedConnection returns an ErrConfig if a connection has ended with err because the server closes
// connections on INFO, as twemproxy does with each command that it does not know. Otherwise it returns err.
//
// The error alone proves nothing: a TLS port, a server that restarts and a TCP proxy without a backend close
// connections too. Nor can a driver.Conn find out more, because client libraries begin with HELLO, on which
// twemproxy closes it. So this works only if client is a [RawDialer].
func ExplainClosedConnection(ctx context.Context, client driver.Client, err error) error {
	dialer, canDial := client.(RawDialer)
	if canDial && nodeerror.IsClosedByServer(err) && closesOnInfo(ctx, dialer) {
		return ErrClosesOnInfo
	}
	return err
}

// closesOnInfo reports whether a server closes a working connection on INFO, while another connection keeps working.
// That second connection rules out a server that has stopped at just that moment.
func closesOnInfo(ctx context.Context, dialer RawDialer) bool {
	control := dialAndPing(ctx, dialer)
	if control == nil {
		return false
	}
	defer control.Close()
	probed := dialAndPing(ctx, dialer)
	if probed == nil {
		return false
	}
	defer probed.Close()
	_, err := probed.ask("INFO")
	return nodeerror.IsClosedByServer(err) && control.answersPing()
}

// rawConn is a connection that has not logged in, for commands without arguments.
type rawConn struct {
	net.Conn
	replies *bufio.Reader
}

// dialAndPing returns a connection that has answered PING, or nil.
func dialAndPing(ctx context.Context, dialer RawDialer) *rawConn {
	socket, err := dialer.DialRaw(ctx)
	if err != nil {
		return nil
	}
	deadline, _ := ctx.Deadline()
	_ = socket.SetDeadline(deadline)
	conn := &rawConn{Conn: socket, replies: bufio.NewReader(socket)}
	if !conn.answersPing() {
		_ = conn.Close()
		return nil
	}
	return conn
}

// answersPing reports whether the server serves this connection. Of the errors only NOAUTH counts, because a
// server with too many clients also sends an error, and then closes the connection.
func (c *rawConn) answersPing() bool {
	reply, _ := c.ask("PING")
	return strings.HasPrefix(reply, "+PONG") || strings.HasPrefix(reply, "-NOAUTH")
}

// ask sends a command, and returns the first line of the reply.
func (c *rawConn) ask(command string) (string, error) {
	request := fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(command), command)
	if _, err := io.WriteString(c, request); err != nil {
		return "", err
	}
	line, err := c.replies.ReadSlice('\n')
	return string(line), err
}
