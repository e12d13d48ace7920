package redlocktest

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Frames that bypass the tap, such as empty commands and pushed messages, keep their position in the stream.
func TestTappedStreamKeepsItsOrder(t *testing.T) {
	client, fromClient := net.Pipe()
	server, toServer := net.Pipe()
	p := newNode().addProxy(true)
	tapCalls := 0
	p.tap = func(Command) Action {
		tapCalls++
		return Action{}
	}
	defer p.disconnectAll()
	require.NoError(t, p.connect(fromClient, func() (net.Conn, error) { return toServer, nil }))
	requireForwarded := func(from, to net.Conn, text string) {
		go io.WriteString(from, text)
		require.NoError(t, checkNextBytes(to, text))
	}
	requireForwarded(client, server, "PING\r\n\r\nPING\r\n")
	requireForwarded(server, client, ">1\r\n$1\r\na\r\n+PONG\r\n>1\r\n$1\r\nb\r\n+PONG\r\n>1\r\n$1\r\nc\r\n")
	if tapCalls != 4 {
		t.Fatalf("the tap was called %d times, want 4: two commands and two replies", tapCalls)
	}
}

// The tap sees each reply with its command, after a client's handshake and in a pipeline that spans several reads.
func TestTapPairsAPipeline(t *testing.T) {
	// The test runs on every kind of fleet that has a proxy, with the Tapped option.
	forEachFleet(t, "network Tapped", func(fx *fixture) {
		var sent, answered []string
		for i := 1; i <= 500; i++ {
			sent = append(sent, fmt.Sprint("RPUSH list ", i))
			answered = append(answered, fmt.Sprintf("RPUSH list %d :%d", i, i))
		}
		fx.requireSteps("client PING", "tap all", "client "+strings.Join(sent, " | ")+" => 500")
		for point, want := range [][]string{BeforeSend: sent, BeforeReply: answered} {
			fx.mu.Lock()
			if !slices.EqualFunc(fx.seen[point], want, strings.HasSuffix) {
				fx.Errorf("%v: %q", Point(point), fx.seen[point])
			}
			fx.mu.Unlock()
		}
	})
}
