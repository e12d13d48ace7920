package servercheck

import (
	"context"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// pipeDialer has a script for each connection that it accepts: the replies to its commands, after which it is closed.
type pipeDialer struct {
	driver.Client
	scripts [][]string
}

// noReply makes a connection stay open without an answer.
const noReply = ""

func (d *pipeDialer) DialRaw(context.Context) (net.Conn, error) {
	if len(d.scripts) == 0 {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go serveScript(server, d.scripts[0])
	d.scripts = d.scripts[1:]
	return client, nil
}

// serveScript returns only when the script or the client closes the connection. So a bubble finds one that is left open.
func serveScript(conn net.Conn, replies []string) {
	defer conn.Close()
	command := make([]byte, 64)
	for _, reply := range replies {
		if _, err := conn.Read(command); err != nil {
			return
		}
		if reply != noReply {
			_, _ = io.WriteString(conn, reply+"\r\n")
		}
	}
	_, _ = conn.Read(command)
}

func TestAProxyIsBlamedOnlyIfINFOAloneClosesAConnection(t *testing.T) {
	const pong, noAuth = "+PONG", "-NOAUTH Authentication required."
	for name, c := range map[string]struct {
		err     error
		scripts [][]string
		want    error
	}{
		"twemproxy":                    {io.EOF, [][]string{{pong, pong}, {pong}}, ErrClosesOnInfo},
		"twemproxy with a password":    {io.EOF, [][]string{{noAuth, noAuth}, {noAuth}}, ErrClosesOnInfo},
		"the error was another":        {syscall.ETIMEDOUT, [][]string{{pong, pong}, {pong}}, syscall.ETIMEDOUT},
		"INFO is answered":             {io.EOF, [][]string{{pong, pong}, {pong, "$0"}}, io.EOF},
		"INFO is slow":                 {io.EOF, [][]string{{pong, pong}, {pong, noReply}}, io.EOF},
		"the server is down":           {io.EOF, nil, io.EOF},
		"it stops between the dials":   {io.EOF, [][]string{{pong, pong}}, io.EOF},
		"it stops at the time of INFO": {io.EOF, [][]string{{pong}, {pong}}, io.EOF},
		"it has too many clients":      {io.EOF, [][]string{{pong, pong}, {"-ERR max number of clients reached"}}, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.Equal(t, "error", ExplainClosedConnection(ctx, &pipeDialer{scripts: c.scripts}, c.err), c.want)
			})
		})
	}
}
