package redlocktest

import "github.com/quorumlock/redlock/redlocktest/internal/resp"

// deliverThroughTap splits a chunk into frames, and delivers each frame as the tap decides. Consecutive frames that
// the tap does not see are delivered in one write. deliverThroughTap returns false if the stream has ended.
func (s *stream) deliverThroughTap(c chunk) bool {
	if c.eof {
		return s.deliverUnlessCut(s.framer.Unframed) && s.deliver(c)
	}
	frames, err := s.framer.Add(c.data)
	if err != nil {
		s.conn.bypassesTap.Store(true)
	}
	var untapped []byte
	for _, frame := range frames {
		command, tap := s.matchFrame(frame)
		if command == nil || tap == nil {
			untapped = append(untapped, frame...)
			continue
		}
		if !s.deliverUnlessCut(untapped) || !s.applyTap(tap, command, frame) {
			return false
		}
		untapped = nil
		if s.swallowing {
			return true
		}
	}
	if s.conn.bypassesTap.Load() {
		untapped = append(untapped, s.framer.Unframed...)
		s.framer.Unframed = nil
	}
	return s.deliverUnlessCut(untapped)
}

// matchFrame gives a frame to the connection's matcher. It returns the command that the frame contains or answers,
// together with the current tap. The command is nil if the tap is not to see the frame.
func (s *stream) matchFrame(frame []byte) (*resp.Command, func(Command) Action) {
	p := s.conn.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.conn.bypassesTap.Load() {
		return nil, nil
	}
	if !s.toServer {
		return s.conn.matcher.MatchReply(frame), p.tap
	}
	command := s.conn.matcher.AddCommand(frame)
	if command != nil && command.BreaksMatching() {
		s.conn.bypassesTap.Store(true)
	}
	return command, p.tap
}

// applyTap calls the tap for one frame, and carries out the Action that the tap returns. It returns false if the
// stream has ended.
func (s *stream) applyTap(tap func(Command) Action, matched *resp.Command, frame []byte) bool {
	command := Command{
		Node:       s.conn.proxy.node,
		Point:      BeforeSend,
		Conn:       s.conn.id,
		Seq:        matched.Seq,
		frame:      matched.Frame,
		connClosed: s.conn.closed,
	}
	if !s.toServer {
		command.Point = BeforeReply
		command.reply = frame
	}
	action, ok := s.callTap(tap, command)
	if !ok || !s.sleep(action.Delay) {
		return false
	}
	switch action.Fate {
	case Swallow:
		s.swallowing = true
		s.conn.lostData.Store(true)
		return true
	case Reset:
		s.conn.reset()
		return false
	case Tear:
		if s.deliverUnlessCut(frame[:len(frame)/2]) {
			s.conn.reset()
		}
		return false
	}
	return s.deliverUnlessCut(frame)
}

// callTap calls the tap and waits for its Action, or returns false if the connection is closed first. The tap runs
// on a goroutine of its own so that it may kill the node: Kill waits for the goroutines of all streams, including
// the caller of callTap.
func (s *stream) callTap(tap func(Command) Action, command Command) (Action, bool) {
	result := make(chan Action, 1)
	s.conn.proxy.tapCalls.Go(func() {
		defer close(result) // A tap that calls t.Fatal never returns, and must not leave the stream waiting.
		result <- tap(command)
	})
	select {
	case action := <-result:
		return action, true
	case <-s.conn.closed:
		return Action{}, false
	}
}

// deliverUnlessCut delivers data, but checks for a cut first, because the tap may just have cut the network. It
// returns false if the stream has ended.
func (s *stream) deliverUnlessCut(data []byte) bool {
	if len(data) == 0 || s.dropIfCut() {
		return true
	}
	return s.deliver(chunk{data: data})
}
