package redlocktest

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlocktest/internal/resp"
)

// Point says at which stage of its round trip a tap sees a command.
type Point int

const (
	// BeforeSend is the point at which the command has crossed the network, including any Delay and Cut, but the
	// node has not received any of the command.
	BeforeSend Point = iota
	// BeforeReply is the point at which the node has executed the command and the reply has crossed the network,
	// but the client has not received any of the reply. With the persistence Always, the command's effect is
	// already on the disk.
	BeforeReply
)

// String returns the name of the constant.
func (p Point) String() string { return constantName("Point", int(p), "BeforeSend", "BeforeReply") }

// Fate is what becomes of a command or reply that a tap has seen.
type Fate int

const (
	// Pass forwards the command or reply.
	Pass Fate = iota
	// Swallow discards the command or reply. It also discards all later data in the same direction of the
	// connection, because a stream cannot continue after a gap. The other direction keeps working, so replies to
	// earlier commands still arrive. The connection stays open and silent until the client closes it, or until
	// Mend.
	Swallow
	// Reset discards the command or reply, and breaks the connection: over TCP with a reset (RST), and on a piped
	// node with the error that a reset causes. Earlier commands may remain unanswered.
	Reset
	// Tear forwards the first half of the command or reply, and then breaks the connection as Reset does. Half a
	// command is never executed.
	Tear
)

// String returns the name of the constant.
func (f Fate) String() string {
	return constantName("Fate", int(f), "Pass", "Swallow", "Reset", "Tear")
}

// Action is a tap's answer. The zero value lets the command or reply pass.
type Action struct {
	// Delay is how long the command or reply is held back before Fate applies. Later data in the same direction of
	// the connection wait too.
	Delay time.Duration
	// Fate is what happens to the command or reply after the delay.
	Fate Fate
}

// Command is one command of a client, as a tap sees it at one Point.
type Command struct {
	Node  *Node
	Point Point
	// Conn numbers the connections of the node, and Seq the commands of the
	// connection, both from 1. Both points of a command carry the same numbers.
	Conn, Seq uint64

	// frame holds the bytes of the command as the client sent them.
	frame []byte
	// reply holds the bytes of the reply, and is nil at BeforeSend.
	reply []byte
	// connClosed is closed when the command's connection has ended.
	connClosed <-chan struct{}
}

// Name returns the command's first word in upper case.
func (c Command) Name() string { return strings.ToUpper(resp.FirstWord(c.frame)) }

// Args returns all words of the command, including its name, as the client wrote them.
func (c Command) Args() []string { return resp.Words(c.frame) }

// Reply returns the reply as the node sent it (RESP2 or RESP3, as the client
// asked for), and nil at BeforeSend. It must not be changed.
func (c Command) Reply() []byte { return c.reply }

// Gone returns a channel that is closed when the command's connection has ended. A tap that is holding a
// command back should stop waiting then, because its Action no longer has any effect.
func (c Command) Gone() <-chan struct{} { return c.connClosed }

// String returns the node, the point and the words of the command, for logs.
func (c Command) String() string {
	return fmt.Sprintf("%s %v %d/%d %s", c.Node.addr, c.Point, c.Conn, c.Seq, strings.Join(c.Args(), " "))
}

// Tap arranges for f to be called twice for every command that clients send from now on: before the node
// receives the command, and before the client receives the reply. The Action that f returns decides what
// happens to that command or reply. Tap(nil) removes the tap. The tap outlasts a restart, and sees neither the
// commands of Node.Client nor those of a restart.
//
// f may block, which holds up only one direction of one connection. If the client closes its connection
// meanwhile, the command is still forwarded, late. f is called concurrently for different connections, and may
// be called for a command while the reply to an earlier one is held back.
//
// f may call every method of Node, and the fault takes effect before anything is forwarded. After Kill or
// PowerLoss at BeforeSend, the node never executes the command; at BeforeReply, the node has executed it and
// the client never learns the result. After Cut, the command or reply is lost. After Pause at BeforeSend, the
// command waits in the buffers of the stopped node. A reply has already left the node, so Pause does not stop
// it; f can hold the reply until the node resumes. f must not call Fleet.Close, which waits until f has
// returned.
//
// The commands of a pipeline are seen one by one, and each is forwarded before the next is seen. f does not
// see the messages that a node pushes (pub/sub), nor any confirmation of a SUBSCRIBE but the first. It sees
// nothing more of a connection after MONITOR, SYNC, PSYNC or CLIENT REPLY, or after data that are not RESP.
//
// Tap panics without the option Tapped. Without that option, connections are not parsed at all.
func (n *Node) Tap(f func(Command) Action) {
	if n.clientProxy == nil || !n.clientProxy.tapEnabled {
		panic("redlocktest: Node.Tap requires the Tapped option")
	}
	n.clientProxy.mu.Lock()
	defer n.clientProxy.mu.Unlock()
	n.clientProxy.tap = f
}
