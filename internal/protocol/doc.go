// Package protocol defines the requests, replies and messages that a client and a node exchange. It does no I/O.
//
// Each operation has a typed request, such as [Acquire], that names and documents its parameters. Its Request method
// returns the [Request] in which every operation is sent to a node.
//
// [Reply] is the flat envelope for all replies. If an operation gives its fields a special meaning, a typed reply such
// as [EpochStatus] names them, and its Reply method fills the envelope. A [Message] is a notification that a node publishes.
//
// A field that many types share is documented once: at [Acquire] or [Release] for a holder's requests, and at
// [EpochStatus] for replies.
//
// Package wire turns requests into calls of Lua scripts, and their results into replies.
package protocol
