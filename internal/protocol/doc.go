// Package protocol defines the requests, replies and messages that a client and a node exchange. It does no I/O.
//
// Each operation has two forms:
//
//   - A typed request, such as [CatchUp], has a named field for each parameter. The library builds and reads requests
//     in this form.
//   - [Request] is the flat envelope in which every request is sent to a node. Operations share its
//     fields. The Request method of a typed request fills the envelope, and a function such as [CatchUpOf] reads
//     it. Together they define the mapping between parameters and fields.
//
// [Reply] is the flat envelope for all replies. If an operation gives its fields a special meaning, a typed reply such
// as [MarkReply] names them, and its Reply method fills the envelope. A [Message] is a notification that a node publishes.
//
// A field that many types share is documented once: at [Acquire] or [Release] for a holder's requests, and at
// [MarkReply] for replies.
//
// Package wire turns requests into calls of Lua scripts, and their results into replies.
package protocol
