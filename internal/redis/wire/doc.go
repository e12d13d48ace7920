// Package wire translates between the requests of package protocol and Redis commands. It does no I/O.
//
// Each operation is one Lua script in the directory lua, whose header lists its keys, its arguments and
// its result. The directory lua/lib has the pieces that scripts include. The directory lua/fast has the fast
// paths, which serve the usual case of a script at less cost, and their helpers. A row of the table
// in operations.go ties an operation to its script:
//
//   - An [Encoder] writes the EVALSHA command for a request, and [ParseCommand] reads such a command.
//     Both run the operation's argument function, so they cannot disagree.
//   - A [Receipt] shows that a result belongs to its command.
//   - [ParseReply] turns the script's result into a reply.
//
// To add an operation, write its typed request in package protocol, and here its script, its
// argument function and its row. Package model must then answer it as the script does.
package wire
