package redlocktest

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlocktest/internal/resp"
)

// Point identifies the stage of a round trip at which a tap intercepts a command. See [Node.Tap].
type Point int

const (
	// BeforeSend occurs after the command has passed through the network, including any Delay and Cut, but before the
	// node receives any part of it.
	BeforeSend Point = iota
	// BeforeReply occurs after the node has executed the command and the reply has passed through the network, but
	// before the client receives any part of it. If the persistence mode is Always, the command's changes are already
	// on disk.
	BeforeReply
)

// String returns the name of the constant.
func (p Point) String() string { return constantName("Point", int(p), "BeforeSend", "BeforeReply") }

// Fate specifies how an intercepted command or reply is handled.
type Fate int

const (
	// Pass forwards the command or reply.
	Pass Fate = iota
	// Swallow drops the command or reply. Because a stream cannot continue after a gap, it also drops all later data
	// sent in the same direction on that connection. The other direction is unaffected, so replies to earlier commands
	// still arrive. The connection remains open but unresponsive until the client closes it or Mend is called.
	Swallow
	// Reset drops the command or reply and aborts the connection, with a TCP reset (RST) or, on a Piped node, the
	// equivalent error. Earlier commands may never receive a reply.
	Reset
	// Tear forwards the first half of the command or reply, and then aborts the connection like Reset. A partial
	// command is never executed.
	Tear
)

// String returns the name of the constant.
func (f Fate) String() string {
	return constantName("Fate", int(f), "Pass", "Swallow", "Reset", "Tear")
}

// Action is returned by a tap to control a command or reply. The zero value forwards it unchanged.
type Action struct {
	// Delay is how long to hold the command or reply before applying Fate. Later data sent in the same direction on
	// that connection is also delayed.
	Delay time.Duration
	// Fate specifies how the command or reply is handled after the delay.
	Fate Fate
}

// Command is a client command intercepted by a tap at a given Point.
type Command struct {
	Node  *Node
	Point Point
	// Conn is the sequence number of the connection on the node, and Seq is the sequence number of the command on the
	// connection. Both start at 1, and are the same at BeforeSend and BeforeReply for a given command.
	Conn, Seq uint64

	// frame holds the bytes of the command as the client sent them.
	frame []byte
	// reply holds the bytes of the reply, and is nil at BeforeSend.
	reply []byte
	// connClosed is closed when the command's connection has ended.
	connClosed <-chan struct{}
}

// Name returns the command name in upper case.
func (c Command) Name() string { return strings.ToUpper(resp.FirstWord(c.frame)) }

// Args returns the command name and arguments exactly as the client sent them.
func (c Command) Args() []string { return resp.Words(c.frame) }

// Reply returns the node's raw reply, in the protocol requested by the client (RESP2 or RESP3), or nil at BeforeSend.
// The caller must not modify it.
func (c Command) Reply() []byte { return c.reply }

// Gone returns a channel that is closed when the command's connection terminates. A tap that is blocking the command
// should then return, because its Action no longer has any effect.
func (c Command) Gone() <-chan struct{} { return c.connClosed }

// String formats the node, the Point and the command with its arguments for logging.
func (c Command) String() string {
	return fmt.Sprintf("%s %v %d/%d %s", c.Node.addr, c.Point, c.Conn, c.Seq, strings.Join(c.Args(), " "))
}

// Tap installs f to intercept all subsequent client commands. f is called twice for each command: before the node
// receives the command, and before the client receives the reply. The returned Action determines how the command or
// reply is handled. The tap persists across restarts until it is removed with Tap(nil). Tap panics without the Tapped
// option, because connections are parsed only when that option is set.
//
// f may block, which stalls only one direction of one connection. If the client closes the connection in the meantime,
// the delayed command is still forwarded. f is called concurrently for different connections, and may be called for a
// command while the reply to an earlier command is being held. Pipelined commands are intercepted one at a time, and
// each is forwarded before f is called for the next.
//
// f must not call Fleet.Close, which waits for f to return. It may call any Node method, and the fault takes effect
// before any data is forwarded:
//
//   - After Kill or PowerLoss at BeforeSend, the node never executes the command. At BeforeReply, the node has executed
//     the command, but the client never receives the result.
//   - After Cut, the command or reply is lost.
//   - After Pause at BeforeSend, the command is buffered by the paused node. Pause does not stop a reply, which has
//     already left the node, but f can hold the reply until the node resumes.
//
// f is not called for commands from Node.Client, commands issued as part of a restart, pub/sub messages, or
// confirmations of a SUBSCRIBE other than the first. A connection is no longer intercepted after MONITOR, SYNC, PSYNC
// or CLIENT REPLY, or after data that is not valid RESP.
func (n *Node) Tap(f func(Command) Action) {
	if n.clientProxy == nil || !n.clientProxy.tapEnabled {
		panic("redlocktest: Node.Tap requires the Tapped option")
	}
	n.clientProxy.mu.Lock()
	defer n.clientProxy.mu.Unlock()
	n.clientProxy.tap = f
}
