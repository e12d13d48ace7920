// Package wire translates between the requests of package protocol and Redis commands. It does no I/O.
//
// Each operation, other than a plain INFO, is one Lua script. lua/README.md describes how the scripts are assembled. The
// table in operations.go maps each operation to its script:
//
//   - An [Encoder] writes the EVALSHA command for a request, and [ParseCommand] parses such a command. Both use the
//     operation's argument function, so they stay consistent.
//   - A [Receipt] is a random ID that the script echoes, to show that a result belongs to its command. A result that
//     belongs to another command is called a stray reply.
//   - [ParseReply] converts the script's result into a reply.
//
// To add an operation, define its typed request in package protocol, and add its script, argument function and table
// row here. Then implement the same behaviour in package model.
package wire
