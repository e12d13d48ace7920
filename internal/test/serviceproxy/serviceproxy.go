// Package serviceproxy imitates, for tests, a managed service whose scripts may not call INFO.
//
// The servers behind a [Proxy] are started with [ServerArgs], which renames INFO. The proxy still answers
// INFO for clients, but without anything that identifies a server. It also keeps its clients' connections open
// when the server behind it restarts or is replaced. So only the witness guard can notice such a change.
//
// [StartServerless] imitates a service that requires a key in every script. [StartDragonfly] imitates Dragonfly.
package serviceproxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// InfoCommand is the name of INFO on the servers behind a Proxy.
const InfoCommand = "hidden-info"

// ServerArgs returns the arguments of redis-server for a server behind a Proxy.
func ServerArgs() []string { return []string{"--rename-command", "INFO", InfoCommand} }

// Proxy is one endpoint on the loopback interface. It speaks RESP2.
type Proxy struct {
	listener net.Listener
	// serverAddr is the address of the server that gets the next commands.
	serverAddr atomic.Pointer[string]
	// isServerless is true for the Proxy of StartServerless.
	isServerless bool
	// dragonfly is set for the Proxy of StartDragonfly.
	dragonfly *Dragonfly
}

// Start starts a Proxy in front of the server at serverAddr. The Proxy and its connections close when the test ends.
func Start(t testing.TB, serverAddr string) *Proxy { return start(t, &Proxy{}, serverAddr) }

// StartServerless is like Start, for a Proxy that refuses scripts without keys, as ElastiCache Serverless does. Its
// server needs no ServerArgs. It should be a cluster of one master, which refuses keys of several hash slots in one
// script.
func StartServerless(t testing.TB, serverAddr string) *Proxy {
	return start(t, &Proxy{isServerless: true}, serverAddr)
}

func start(t testing.TB, p *Proxy, serverAddr string) *Proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p.listener = listener
	p.RouteTo(serverAddr)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			defer client.Close()
			running.Go(func() { p.serve(client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return p
}

// Addr returns the address to which clients connect.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// RouteTo sends all further commands to another server, including commands on open connections.
func (p *Proxy) RouteTo(serverAddr string) { p.serverAddr.Store(&serverAddr) }

// session is the state of one client's connection.
type session struct {
	// server is nil while there is no connection to a server.
	server     net.Conn
	replies    *bufio.Reader
	serverAddr string
	// authCommand is the client's AUTH command, which each new connection to a server repeats.
	authCommand []string
}

// identityLine matches the lines of INFO that identify a server or its data.
var identityLine = regexp.MustCompile(`(run_id|master_replid2?):.*\n`)

func (p *Proxy) serve(client net.Conn) {
	defer client.Close()
	var s session
	defer s.disconnect()
	commands := bufio.NewReader(client)
	for {
		_, words, err := readFrame(commands)
		if err != nil || len(words) == 0 {
			return
		}
		name := strings.ToLower(words[0])
		switch name {
		case "hello":
			_, _ = io.WriteString(client, "-ERR unknown command 'hello'\r\n")
			continue
		case "info":
			if !p.isServerless && p.dragonfly == nil {
				words[0] = InfoCommand
			}
		case "eval", "evalsha":
			if p.isServerless && len(words) > 2 && words[2] == "0" {
				_, _ = io.WriteString(client, "-ERR Lua scripts without any input keys are not supported.\r\n")
				continue
			}
		case "auth":
			s.authCommand = words
		}
		if p.dragonfly != nil {
			p.dragonfly.rewriteCommand(words)
		}
		reply, texts, err := s.forward(*p.serverAddr.Load(), words)
		switch {
		case err != nil:
			s.disconnect()
			reply = "-TRYAGAIN the server is not available\r\n"
		case name == "info" && len(texts) == 1 && p.dragonfly != nil:
			reply = bulkString(dragonflyInfo(texts[0]))
		case name == "info" && len(texts) == 1:
			reply = bulkString(identityLine.ReplaceAllString(texts[0], ""))
		}
		_, _ = io.WriteString(client, reply)
		if name == "subscribe" && err == nil {
			s.relayUntilClosed(client, commands)
			return
		}
	}
}

// forward sends a command to a server, and returns the reply as readFrame does.
func (s *session) forward(serverAddr string, words []string) (frame string, texts []string, err error) {
	if s.server == nil || s.serverAddr != serverAddr {
		if err := s.connect(serverAddr); err != nil {
			return "", nil, err
		}
	}
	command := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		command += bulkString(word)
	}
	if _, err := io.WriteString(s.server, command); err != nil {
		return "", nil, err
	}
	return readFrame(s.replies)
}

func (s *session) connect(serverAddr string) error {
	s.disconnect()
	server, err := net.Dial("tcp", serverAddr)
	if err != nil {
		return err
	}
	s.server = server
	s.replies = bufio.NewReader(server)
	s.serverAddr = serverAddr
	if s.authCommand != nil {
		_, _, err = s.forward(serverAddr, s.authCommand)
	}
	return err
}

func (s *session) disconnect() {
	if s.server != nil {
		_ = s.server.Close()
		s.server = nil
	}
}

// relayUntilClosed copies bytes in both directions, because a subscriber gets messages without asking.
func (s *session) relayUntilClosed(client io.Writer, commands io.Reader) {
	server := s.server
	go func() {
		_, _ = io.Copy(server, commands)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, s.replies)
}

func bulkString(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

// readFrame reads one command or reply. It returns its bytes, and the bulk strings in it.
func readFrame(r *bufio.Reader) (frame string, texts []string, err error) {
	frame, err = r.ReadString('\n')
	if err != nil {
		return "", nil, err
	}
	length, _ := strconv.Atoi(strings.TrimSpace(frame[1:]))
	switch {
	case frame[0] == '$' && length >= 0:
		body := make([]byte, length+len("\r\n"))
		_, err = io.ReadFull(r, body)
		return frame + string(body), []string{string(body[:length])}, err
	case frame[0] == '*':
		for range length {
			element, elementTexts, err := readFrame(r)
			if err != nil {
				return "", nil, err
			}
			frame += element
			texts = append(texts, elementTexts...)
		}
	}
	return frame, texts, nil
}
