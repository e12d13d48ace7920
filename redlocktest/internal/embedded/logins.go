package embedded

import (
	"net"
	"slices"
	"strings"

	"github.com/alicebob/miniredis/v2/server"
)

// RejectLogins makes authentication fail on new connections from DialAsClient, until AcceptLogins or Kill.
func (s *Server) RejectLogins() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loginRejecter == nil {
		s.loginRejecter = server.NewServerConn()
		s.loginRejecter.SetPreHook(rejectCommand)
	}
	return nil
}

// AcceptLogins ends RejectLogins, and closes the connections that were opened meanwhile.
func (s *Server) AcceptLogins() error {
	s.mu.Lock()
	rejecter := s.loginRejecter
	s.loginRejecter = nil
	s.mu.Unlock()
	if rejecter != nil {
		rejecter.Close()
	}
	return nil
}

// DialAsClient is Dial for a client to which RejectLogins applies.
func (s *Server) DialAsClient() (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loginRejecter == nil {
		return s.dialLocked()
	}
	clientEnd, serverEnd := net.Pipe()
	s.loginRejecter.ServeConn(serverEnd)
	return clientEnd, nil
}

// rejectCommand replies as Redis does to a client with a wrong or missing password.
func rejectCommand(client *server.Peer, cmd string, args ...string) bool {
	isAuth := func(word string) bool { return strings.EqualFold(word, "AUTH") }
	if cmd == "AUTH" || cmd == "HELLO" && slices.ContainsFunc(args, isAuth) {
		client.WriteError("WRONGPASS invalid username-password pair or user is disabled.")
	} else {
		client.WriteError("NOAUTH Authentication required.")
	}
	return true
}
