package resp

import "strings"

// Matcher finds the command that each reply on one connection answers. Matching relies on Redis answering commands
// in order. The zero value is ready for use. A Matcher is not safe for concurrent use.
type Matcher struct {
	// lastSeq is the sequence number of the latest command.
	lastSeq uint64
	// unanswered holds the commands whose reply is not complete yet, oldest first.
	unanswered []*Command
	// usedPubSub is true once the client has sent one of the subscriptionCommands. From then on, an array from the
	// server may be a published message instead of a reply.
	usedPubSub bool
}

// Command is a command that a Matcher has recorded.
type Command struct {
	// Seq numbers the commands of a connection, starting at 1.
	Seq uint64
	// Frame holds the bytes of the command as the client sent them.
	Frame []byte

	// name is the first word of the command, in upper case.
	name string
	// confirmationsLeft is the number of channels that the server has yet to confirm for a subscription command.
	confirmationsLeft int
	// matched is true once MatchReply has returned this command, so that further confirmations do not count as replies.
	matched bool
}

// subscriptionCommands is the set of commands that Redis confirms once per channel. In RESP3 the confirmations
// have the push type, as published messages do.
var subscriptionCommands = map[string]bool{
	"SUBSCRIBE": true, "PSUBSCRIBE": true, "SSUBSCRIBE": true,
	"UNSUBSCRIBE": true, "PUNSUBSCRIBE": true, "SUNSUBSCRIBE": true,
}

// messageKinds is the set of words with which a published message can begin.
var messageKinds = map[string]bool{"MESSAGE": true, "PMESSAGE": true, "SMESSAGE": true}

// AddCommand records a command that the client has sent. It returns nil for an empty command, which Redis does
// not answer.
func (m *Matcher) AddCommand(frame []byte) *Command {
	name := strings.ToUpper(FirstWord(frame))
	if name == "" {
		return nil
	}
	m.lastSeq++
	command := &Command{Seq: m.lastSeq, Frame: frame, name: name}
	if subscriptionCommands[name] {
		m.usedPubSub = true
		command.confirmationsLeft = max(len(Words(frame))-1, 1)
	}
	m.unanswered = append(m.unanswered, command)
	return command
}

// BreaksMatching reports whether the server stops sending one reply per command after c.
func (c *Command) BreaksMatching() bool {
	switch c.name {
	case "MONITOR", "SYNC", "PSYNC":
		return true
	case "CLIENT":
		words := Words(c.Frame)
		return len(words) > 1 && strings.EqualFold(words[1], "REPLY")
	}
	return false
}

// MatchReply returns the command that a frame from the server answers. It returns nil for a frame that the server
// sent unasked, and for all but the first confirmation of a subscription command.
func (m *Matcher) MatchReply(reply []byte) *Command {
	kind, isPush := m.pushKind(reply)
	if len(m.unanswered) == 0 {
		return nil
	}
	oldest := m.unanswered[0]
	if isPush && oldest.name != kind {
		return nil
	}
	oldest.confirmationsLeft--
	if !isPush || oldest.confirmationsLeft == 0 {
		m.unanswered = m.unanswered[1:]
	}
	if isPush && oldest.matched {
		return nil
	}
	oldest.matched = true
	return oldest
}

// pushKind reports whether a frame is a RESP3 push, or a message or subscription confirmation in RESP2. If so, kind
// is the frame's first word in upper case.
func (m *Matcher) pushKind(frame []byte) (kind string, isPush bool) {
	if frame[0] != '>' && (frame[0] != '*' || !m.usedPubSub) {
		return "", false
	}
	kind = strings.ToUpper(FirstWord(frame))
	return kind, frame[0] == '>' || subscriptionCommands[kind] || messageKinds[kind]
}
