package wire

import (
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// argumentCodec writes or reads the arguments of a script, one after the other.
//
// Each operation has one argument function, which calls a method of the codec for every argument
// in the order of ARGV. When encoding, the method appends the value that its pointer refers to.
// When decoding, the method stores the next argument there. So the two directions cannot disagree.
// An argument that does not apply is the empty string.
type argumentCodec struct {
	// decoding is true if the codec reads arguments, and false if it writes them.
	decoding bool
	// commandWords is the command so far when encoding, and the unread arguments when decoding.
	commandWords []any
	// ranOutOfArguments is set when decoding needs more arguments than the command has.
	ranOutOfArguments bool
	// valuesOnly is true if a command of extend.lua has no arguments for tokens and repairs.
	valuesOnly bool
	// ttlPerLock is true if a command of extend.lua has a TTL for each lock, and none for all.
	ttlPerLock bool

	// rules are the client's rules. Decoding fills in those that the arguments reveal.
	rules protocol.Rules
	// evictionState is what the client knows about the node's evictions.
	evictionState EvictionState
	// fleetMaxTTLMillis is the fleet's MaxTTL in milliseconds, an int64. It is stored as an interface
	// value, so that writing it does not allocate.
	fleetMaxTTLMillis any
	// space says how the node names its keys. It follows from rules.
	space keyspace.NodeSpace
	// namespaceWords are the words of commands that depend on space.
	namespaceWords namespaceWords
	// prepared holds the prepared arguments of the request that is being encoded.
	prepared *protocol.PreparedArguments
}

// typed returns the argument function for an operation whose request has Parameters.
func typed[T protocol.Parameters](arguments func(*argumentCodec, *T)) func(*argumentCodec, *protocol.Request) {
	return func(c *argumentCodec, req *protocol.Request) {
		parameters := protocol.ParametersOf[T](req)
		arguments(c, &parameters)
		if c.decoding {
			req.Parameters = parameters
		}
	}
}

func (c *argumentCodec) write(word any) { c.commandWords = append(c.commandWords, word) }

// writeIf writes word if the condition holds, and otherwise the empty string.
func (c *argumentCodec) writeIf(condition bool, word any) {
	if !condition {
		word = ""
	}
	c.write(word)
}

func (c *argumentCodec) read() any {
	if len(c.commandWords) == 0 {
		c.ranOutOfArguments = true
		return ""
	}
	word := c.commandWords[0]
	c.commandWords = c.commandWords[1:]
	return word
}

func (c *argumentCodec) stringArgument(field *string) {
	if c.decoding {
		*field = wordToText(c.read())
		return
	}
	c.write(*field)
}

func (c *argumentCodec) boolArgument(field *bool) {
	if c.decoding {
		*field = c.read() != ""
		return
	}
	c.writeIf(*field, "1")
}

func (c *argumentCodec) intArgument(field *int) {
	if c.decoding {
		*field = int(wordToNumber(c.read()))
		return
	}
	c.write(*field)
}

func (c *argumentCodec) uintArgument(field *uint64) {
	if c.decoding {
		*field = uint64(wordToNumber(c.read()))
		return
	}
	c.write(*field)
}

func (c *argumentCodec) millisArgument(field *time.Duration) {
	if c.decoding {
		*field = wordToDuration(c.read())
		return
	}
	c.write(protocol.CeilMillis(*field))
}

// optionalUintArgument writes or reads a number that is sent as the empty string if it is zero.
func (c *argumentCodec) optionalUintArgument(field *uint64) {
	if !c.decoding && *field == 0 {
		c.write("")
		return
	}
	c.uintArgument(field)
}

// optionalMillisArgument writes or reads a duration that is sent as the empty string if it is zero.
func (c *argumentCodec) optionalMillisArgument(field *time.Duration) {
	if !c.decoding && *field == 0 {
		c.write("")
		return
	}
	c.millisArgument(field)
}

// preparedValue writes or reads the argument that is kept in Request.Value. It writes the copy that
// Request.Prepare has cached, to avoid an allocation.
func (c *argumentCodec) preparedValue(field *string) {
	if c.decoding {
		c.stringArgument(field)
		return
	}
	c.write(c.prepared.Value)
}

// preparedTTL writes or reads the argument that is kept in Request.TTL. It writes the copy that
// Request.Prepare has cached, to avoid an allocation.
func (c *argumentCodec) preparedTTL(field *time.Duration) {
	if c.decoding {
		c.millisArgument(field)
		return
	}
	c.write(c.prepared.TTLMillis)
}

// preparedToken writes or reads the argument that is kept in Request.Token. To avoid an allocation, it
// writes the copy that Request.Prepare has cached, unless the token has changed since.
func (c *argumentCodec) preparedToken(field *uint64) {
	if c.decoding || c.prepared.Token != *field {
		c.uintArgument(field)
		return
	}
	c.write(c.prepared.Token)
}

// queueStandingArgument writes or reads whether an acquire gives way to waiters. A guess appends the number of slots,
// because a further argument would slow down every lock. The frequent values are constants, to avoid an allocation.
func (c *argumentCodec) queueStandingArgument(acquire *protocol.Request) {
	switch {
	case c.decoding:
		word := wordToText(c.read())
		standing := strings.TrimRight(word, "0123456789")
		acquire.Standing = protocol.Standing(standing)
		acquire.Slots = int(textToNumber(word[len(standing):]))
	case acquire.Slots > 0:
		c.write(string(acquire.Standing) + strconv.Itoa(acquire.Slots))
	case acquire.Standing == protocol.Newcomer:
		c.write(string(protocol.Newcomer))
	case acquire.Standing == protocol.Trying:
		c.write(string(protocol.Trying))
	default:
		c.write(string(acquire.Standing))
	}
}

// tokenCounterArgument writes which token counter the lock uses. Decoding skips the argument, since it follows from the
// key.
func (c *argumentCodec) tokenCounterArgument() {
	if c.decoding {
		c.read()
		return
	}
	c.write(c.prepared.Counter)
}

// tokenCounterArgumentIfFencing writes which token counter the lock uses, or the empty string if fencing is off.
// Decoding learns from the argument only whether fencing is on.
func (c *argumentCodec) tokenCounterArgumentIfFencing() {
	if c.decoding {
		c.fencingFlagArgument()
		return
	}
	c.writeIf(c.rules.Fencing, c.prepared.Counter)
}

// fencingFlagArgument writes or reads the flag that says whether locks get fencing tokens.
func (c *argumentCodec) fencingFlagArgument() { c.boolArgument(&c.rules.Fencing) }

// layoutArgument writes or reads the code of the client's layout. Without groups that is the number of nodes, which is
// what the scripts call it; see [protocol.Layout.Code].
func (c *argumentCodec) layoutArgument() {
	code := protocol.LayoutOf(&c.rules).Code()
	c.intArgument(&code)
	if !c.decoding {
		return
	}
	layout := protocol.ParseLayoutCode(code)
	c.rules.N = layout.N
	if layout.Groups > 1 {
		c.rules.Groups = layout.Groups
		c.rules.Group = layout.Group
	}
}

// keyPatternArgument writes or reads a pattern for the keys of locks.
func (c *argumentCodec) keyPatternArgument(field *string) {
	if c.decoding {
		c.stringArgument(field)
		return
	}
	c.write(c.space.PatternToNode(*field))
}

// restartGuardArguments writes or reads the two arguments of the restart guard. The first is the fleet's MaxTTL as the
// client knows it, or empty if the guard is off. The second is the number of nodes.
func (c *argumentCodec) restartGuardArguments() {
	if c.decoding {
		maxTTL := c.read()
		c.rules.Guard = maxTTL != ""
		c.rules.MaxTTL = wordToDuration(maxTTL)
	} else {
		c.writeIf(c.rules.Guard, c.fleetMaxTTLMillis)
	}
	c.layoutArgument()
}

// failoverLagArgument writes or reads Rules.Lag. The argument is empty if the restart guard is off, or if the node
// has no replicas.
func (c *argumentCodec) failoverLagArgument() {
	if !c.decoding && !c.rules.Guard {
		c.write("")
		return
	}
	c.optionalMillisArgument(&c.rules.Lag)
}

// evictionStateArgument writes or reads the EvictionState. It writes constants, to avoid an allocation.
func (c *argumentCodec) evictionStateArgument() {
	switch {
	case c.decoding:
		c.evictionState = EvictionState(wordToText(c.read()))
	case c.evictionState == MayEvict:
		c.write(string(MayEvict))
	case c.evictionState == HasEvicted:
		c.write(string(HasEvicted))
	default:
		c.write(string(NoEviction))
	}
}

// wordToText returns a word of a command, which may be a string or a number, as a string.
func wordToText(word any) string {
	if text, ok := word.(string); ok {
		return text
	}
	return strconv.FormatInt(wordToNumber(word), 10)
}

// wordToNumber returns a word of a command as a number, or 0 if the word is no number.
func wordToNumber(word any) int64 {
	switch word := word.(type) {
	case int:
		return int64(word)
	case int64:
		return word
	case uint64:
		return int64(word)
	case string:
		return textToNumber(word)
	}
	return 0
}

// textToNumber returns the value of a decimal number, or 0 if the text is none.
func textToNumber(text string) int64 {
	if text == "" {
		return 0 // ParseInt would allocate an error.
	}
	number, _ := strconv.ParseInt(text, 10, 64)
	return number
}

func wordToDuration(word any) time.Duration {
	return time.Duration(wordToNumber(word)) * time.Millisecond
}
