package address

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// sentinelView configures the replies and the behaviour of a fakeSentinel.
type sentinelView struct {
	id string
	// master is the master's host. port defaults to 6379.
	master, port string
	epoch        int
	peers        []*fakeSentinel
	// peerFlags overrides the flags of the first len(peerFlags) peers. replicaFlags has one entry per replica.
	peerFlags, replicaFlags []string
	// deniedCommands lists the subcommands that fail with NOPERM.
	deniedCommands []string
	// hangsAt is the subcommand that is never answered.
	hangsAt string
	// delay postpones the reply to GET-MASTER-ADDR-BY-NAME.
	delay time.Duration
}

// fakeSentinel is a TCP server that answers SENTINEL commands according to its view.
type fakeSentinel struct {
	addr string
	// advertisedID is the run ID that peers report for this Sentinel, even if view.id changes.
	advertisedID string
	view         atomic.Pointer[sentinelView]
	// open is the set of open connections.
	open sync.Map
	// accepted counts connections, and masterQueries counts GET-MASTER-ADDR-BY-NAME commands.
	accepted, masterQueries atomic.Int64
}

func newFakeSentinel(t *testing.T, view sentinelView) *fakeSentinel {
	s := &fakeSentinel{advertisedID: view.id}
	s.view.Store(&view)
	s.addr = startServer(t, s.serve)
	return s
}

func (s *fakeSentinel) update(edit func(*sentinelView)) {
	view := *s.view.Load()
	edit(&view)
	s.view.Store(&view)
}

func (s *fakeSentinel) connections() []net.Conn {
	var conns []net.Conn
	for conn := range s.open.Range {
		conns = append(conns, conn.(net.Conn))
	}
	return conns
}

func (s *fakeSentinel) serve(conn net.Conn) {
	s.accepted.Add(1)
	s.open.Store(conn, true)
	defer s.open.Delete(conn)
	reader := bufio.NewReader(conn)
	for {
		words, err := readCommand(reader)
		if err != nil {
			return
		}
		view := s.view.Load()
		subcommand := strings.ToLower(words[min(1, len(words)-1)])
		if subcommand == "get-master-addr-by-name" {
			s.masterQueries.Add(1)
			time.Sleep(view.delay)
		}
		if subcommand == view.hangsAt {
			_, _ = io.Copy(io.Discard, reader)
			return
		}
		_, _ = io.WriteString(conn, view.reply(subcommand))
	}
}

func readCommand(reader *bufio.Reader) ([]string, error) {
	var count int
	if _, err := fmt.Fscanf(reader, "*%d\n", &count); err != nil {
		return nil, err
	}
	words := make([]string, count)
	for i := range words {
		if _, err := fmt.Fscanf(reader, "$%d\n%s\n", new(int), &words[i]); err != nil {
			return nil, err
		}
	}
	return words, nil
}

func (v *sentinelView) reply(subcommand string) string {
	if slices.Contains(v.deniedCommands, subcommand) {
		return "-NOPERM this user has no permissions to run the command\r\n"
	}
	switch subcommand {
	case "get-master-addr-by-name":
		return respStrings(v.master, cmp.Or(v.port, "6379"))
	case "master":
		return respStrings("config-epoch", fmt.Sprint(v.epoch))
	case "myid":
		return "+" + v.id + "\r\n"
	case "sentinels":
		reply := fmt.Sprintf("*%d\r\n", len(v.peers))
		for i, peer := range v.peers {
			flags := "sentinel"
			if i < len(v.peerFlags) {
				flags = v.peerFlags[i]
			}
			host, port, _ := net.SplitHostPort(peer.addr)
			reply += respStrings("ip", host, "port", port, "runid", peer.advertisedID, "flags", flags)
		}
		return reply
	case "replicas":
		reply := fmt.Sprintf("*%d\r\n", len(v.replicaFlags))
		for _, flags := range v.replicaFlags {
			reply += respStrings("flags", flags)
		}
		return reply
	}
	return "-ERR unknown command\r\n"
}

func respStrings(words ...string) string {
	reply := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		reply += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	return reply
}

// startThreeSentinels starts three fake Sentinels that know each other and report the host "old" as the master.
func startThreeSentinels(t *testing.T) (a, b, c *fakeSentinel) {
	a = newFakeSentinel(t, sentinelView{id: "a", master: "old"})
	b = newFakeSentinel(t, sentinelView{id: "b", master: "old"})
	c = newFakeSentinel(t, sentinelView{id: "c", master: "old"})
	a.update(func(v *sentinelView) { v.peers = []*fakeSentinel{b, c} })
	b.update(func(v *sentinelView) { v.peers = []*fakeSentinel{a, c} })
	c.update(func(v *sentinelView) { v.peers = []*fakeSentinel{a, b} })
	return a, b, c
}
