package redlocktest

import (
	"fmt"
	"strings"
	"time"
)

// Point says where on its way a tap sees a command.
type Point int

const (
	// BeforeSend: the command has come over the network (Delay is behind it,
	// Cut has not swallowed it) and the node has not got any of it.
	BeforeSend Point = iota
	// BeforeReply: the node has executed the command, the reply has come over
	// the network, and the client has not got any of it. With the persistence
	// Always the effect is on the disk by now.
	BeforeReply
)

// String returns the name of the constant.
func (p Point) String() string { return constant("Point", int(p), "BeforeSend", "BeforeReply") }

// Fate is what becomes of a command or reply that a tap has seen.
type Fate int

const (
	// Pass forwards it.
	Pass Fate = iota
	// Swallow loses it, and everything behind it in this direction of this
	// connection: a stream with a hole in it cannot go on. The other direction
	// does, so replies to earlier commands still arrive. The connection stays
	// open and silent until the client gives it up, or until Mend.
	Swallow
	// Reset loses it and breaks the connection: over TCP with an RST, on a
	// piped node with the same error. Earlier commands may not be answered.
	Reset
	// Tear forwards the first half of its bytes and then does as Reset: a
	// connection that breaks in mid-reply. Half a command is never executed.
	Tear
)

// String returns the name of the constant.
func (f Fate) String() string { return constant("Fate", int(f), "Pass", "Swallow", "Reset", "Tear") }

// Action is a tap's answer. The zero value lets the command or reply pass.
type Action struct {
	// Delay holds it back for so long before its fate; whatever is behind it in
	// this direction of the connection waits too.
	Delay time.Duration
	Fate  Fate
}

// Command is one command of a client, at one point of its way.
type Command struct {
	Node  *Node
	Point Point
	// Conn numbers the connections of the node, and Seq the commands of the
	// connection, both from 1. Both points of a command carry the same numbers.
	Conn, Seq uint64

	raw, reply []byte
	gone       <-chan struct{}
}

// Name returns the command's first word in upper case.
func (c Command) Name() string { return strings.ToUpper(firstWord(c.raw)) }

// Args returns all its words, the first one included, as the client wrote them.
func (c Command) Args() []string { return words(c.raw) }

// Reply returns the reply as the node sent it (RESP2 or RESP3, as the client
// asked for), and nil at BeforeSend. It must not be changed.
func (c Command) Reply() []byte { return c.reply }

// Gone is closed when the connection has ended: a tap that holds a command
// until something happens should stop waiting then, since nothing that it
// answers matters any more.
func (c Command) Gone() <-chan struct{} { return c.gone }

// String shows node, point and words, for logs.
func (c Command) String() string {
	return fmt.Sprintf("%s %v %d/%d %s", c.Node.addr, c.Point, c.Conn, c.Seq, strings.Join(c.Args(), " "))
}

// Tap has f called twice for every command that clients send from now on:
// before the node gets it, and before the client gets the reply. What f
// returns becomes of it. Nil removes the tap. Node.Client and restarts pass no
// tap; the tap itself outlasts a restart.
//
// f may take its time: only this direction of this connection waits for it. A
// client that closes its connection meanwhile takes nothing back: its command
// goes on late. f is called for several connections at once, and for the command behind while
// the reply before it is held. It may call every method of Node, and the
// fault is in force before anything is forwarded: after Kill or PowerLoss at
// BeforeSend the node never executes the command, at BeforeReply it has
// executed it and the client never learns; after Cut it vanishes; after Pause
// at BeforeSend it waits in the stopped node's buffers. (A reply has left the
// node already and passes a Pause: hold it until the node resumes, if that is
// wanted.) f must not call Fleet.Close, which waits until f has returned.
//
// Commands of one pipeline are seen one by one, and each has been forwarded
// before the next is seen. Messages that a node pushes (pub/sub) and further
// confirmations of one SUBSCRIBE pass unseen. A connection is no longer looked
// into after MONITOR, SYNC, PSYNC or CLIENT REPLY, or when it does not speak
// RESP.
//
// It needs the option Tapped and panics without. Without that option, nothing
// is looked into at all.
func (n *Node) Tap(f func(Command) Action) {
	if n.wire == nil || !n.wire.tapped {
		panic("redlocktest: Node.Tap needs the option Tapped")
	}
	n.wire.mu.Lock()
	defer n.wire.mu.Unlock()
	n.wire.tap = f
}
