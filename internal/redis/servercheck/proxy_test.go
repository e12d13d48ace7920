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

// pipeDialer accepts one connection per script. A script lists the replies to successive commands, and the next command
// after those closes the connection.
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

// serveScript returns only when the script ends or the client disconnects, so synctest detects a leaked connection.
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

// ExplainClosedConnection opens two connections, sends INFO on the second, and checks that the first still works.
// scripts lists the replies on each connection, after which the server closes it.
func TestAProxyIsBlamedOnlyIfINFOAloneClosesAConnection(t *testing.T) {
	const pong, noAuth = "+PONG", "-NOAUTH Authentication required."
	for name, c := range map[string]struct {
		err     error
		scripts [][]string
		want    error
	}{
		"twemproxy":                            {io.EOF, [][]string{{pong, pong}, {pong}}, ErrClosesOnInfo},
		"twemproxy with a password":            {io.EOF, [][]string{{noAuth, noAuth}, {noAuth}}, ErrClosesOnInfo},
		"a different error":                    {syscall.ETIMEDOUT, [][]string{{pong, pong}, {pong}}, syscall.ETIMEDOUT},
		"INFO is answered":                     {io.EOF, [][]string{{pong, pong}, {pong, "$0"}}, io.EOF},
		"INFO is slow":                         {io.EOF, [][]string{{pong, pong}, {pong, noReply}}, io.EOF},
		"the server is down":                   {io.EOF, nil, io.EOF},
		"the server stops between the dials":   {io.EOF, [][]string{{pong, pong}}, io.EOF},
		"the server stops at the time of INFO": {io.EOF, [][]string{{pong}, {pong}}, io.EOF},
		"the server has too many clients":      {io.EOF, [][]string{{pong, pong}, {"-ERR max number of clients reached"}}, io.EOF},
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
