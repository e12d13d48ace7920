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

// TestTappedStreamKeepsItsOrder checks that frames which the tap does not see keep their position among those
// it sees.
func TestTappedStreamKeepsItsOrder(t *testing.T) {
	client, fromClient := net.Pipe()
	server, toServer := net.Pipe()
	p := newNode().addProxy(true)
	tapCalls := 0
	p.tap = func(Command) Action { tapCalls++; return Action{} }
	defer p.disconnectAll()
	require.NoError(t, p.connect(fromClient, func() (net.Conn, error) { return toServer, nil }))
	requireForwarded := func(from, to net.Conn, text string) {
		go io.WriteString(from, text)
		require.NoError(t, expect(to, text))
	}
	requireForwarded(client, server, "PING\r\n\r\nPING\r\n")
	requireForwarded(server, client, ">1\r\n$1\r\na\r\n+PONG\r\n>1\r\n$1\r\nb\r\n+PONG\r\n>1\r\n$1\r\nc\r\n")
	if tapCalls != 4 {
		t.Fatalf("asked %d times", tapCalls)
	}
}

// TestTapPairsAPipeline checks that each reply is matched with its command, after a client's handshake and in
// a pipeline that takes several reads.
func TestTapPairsAPipeline(t *testing.T) {
	on(t, "network Tapped", func(s *stage) {
		var sent, answered []string
		for i := 1; i <= 500; i++ {
			sent = append(sent, fmt.Sprint("RPUSH list ", i))
			answered = append(answered, fmt.Sprintf("RPUSH list %d :%d", i, i))
		}
		s.play("client PING", "tap all", "client "+strings.Join(sent, " | ")+" => 500")
		for point, want := range [][]string{BeforeSend: sent, BeforeReply: answered} {
			s.mu.Lock()
			if !slices.EqualFunc(s.seen[point], want, strings.HasSuffix) {
				s.Errorf("%v: %q", Point(point), s.seen[point])
			}
			s.mu.Unlock()
		}
	})
}
