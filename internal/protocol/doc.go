// Package protocol defines what a client and a node say to each other. It does no I/O.
//
// Each operation has two forms:
//
//   - A typed request, such as [Settle], names the parameters of the operation. The library builds
//     and reads requests in this form.
//   - [Request] is the flat envelope in which any request travels to a node. It is public API, and
//     operations share its fields. The method Request of a typed request fills the envelope, and a
//     function such as [SettleOf] reads it. These pairs define which field carries what.
//
// [Reply] is the flat envelope of all replies. Where an operation gives its fields a special
// meaning, a typed reply such as [MarkReply] names them. A [Message] is what a node publishes.
//
// Package wire turns requests into calls of Lua scripts, and their results into replies.
//
// Package node exports the envelopes and their parts as aliases. Their names, exported fields and
// exported methods are therefore public API, and helpers for them are plain functions.
package protocol
