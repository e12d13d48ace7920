package process

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

const (
	// startTimeout limits how long a server may take to start and to load its data.
	startTimeout = 15 * time.Second
	// probeInterval is the pause between two attempts to reach a server that starts. More attempts would only take
	// processor time from that server.
	probeInterval = 10 * time.Millisecond
	// logTailBytes is the most of a server's log that an error quotes.
	logTailBytes = 2000
)

// waitForReady waits until the child answers on the server's port. It fails if the child exits, if another server
// answers, or if startTimeout passes.
func (s *Server) waitForReady(child *childProcess) error {
	var probeErr error
	inTime := waitUntil(startTimeout, probeInterval, func() bool {
		probeErr = s.probe(child.Pid)
		return probeErr == nil || errors.Is(probeErr, ErrPortTaken) || child.hasExited()
	})
	switch {
	case !inTime:
		return fmt.Errorf("server did not respond within %v: %w", startTimeout, probeErr)
	case !child.hasExited():
		return probeErr
	case strings.Contains(s.logTail(), "Address already in use"):
		return ErrPortTaken
	}
	return errors.New("server exited during startup")
}

// probe returns nil if the process with the given ID answers on the server's port and has loaded its data. An error
// reply other than LOADING counts as an answer, because the user's arguments may forbid INFO.
func (s *Server) probe(pid int) error {
	conn, err := s.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	// INFO names the process. PING fails with LOADING until the data is loaded, even on a server without INFO.
	request := "INFO\r\nPING\r\nQUIT\r\n"
	if s.Password != "" {
		request = fmt.Sprintf("*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n%s", len(s.Password), s.Password, request)
	}
	_, _ = io.WriteString(conn, request)
	reply, err := io.ReadAll(conn)
	replyContains := func(text string) bool { return bytes.Contains(reply, []byte(text)) }
	switch {
	case len(reply) == 0:
		return cmp.Or(err, io.EOF)
	case replyContains("-LOADING") || replyContains("loading:1"):
		return errors.New("loading")
	case replyContains("# Server") && !replyContains(fmt.Sprintf("process_id:%d\r\n", pid)):
		return ErrPortTaken
	}
	return nil
}

// logTail returns the end of the server's log, formatted for appending to an error message.
func (s *Server) logTail() string {
	text, _ := os.ReadFile(s.logPath())
	text = bytes.TrimSpace(text)
	if len(text) > logTailBytes {
		text = append([]byte("..."), text[len(text)-logTailBytes:]...)
	}
	if len(text) == 0 {
		return "; the server log is empty"
	}
	return fmt.Sprintf("; end of the server log:\n%s", text)
}

// waitUntil checks a condition at each interval, and reports whether the condition became true before the timeout.
func waitUntil(timeout, interval time.Duration, condition func() bool) bool {
	deadline := time.Now().Add(timeout)
	for !condition() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(interval)
	}
	return true
}
