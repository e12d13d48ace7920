// Package node lets a Locker use a Redis client library other than go-redis, and defines the errors of individual
// nodes. A node is one Redis or Valkey master that votes on locks.
//
// To use another client library, implement [Client] and [Conn], and pass one Client for each master to
// redlock.NewClients. The rueidis and valkey modules do this. To observe or change the traffic of a node, wrap its
// Client, as an example of the rueidis module shows. With go-redis, add a hook to the client instead. To test an
// application without a server, or to inject faults, use package redlocktest.
//
// The plain data types are aliases of internal types. The documentation of each alias lists its fields and methods, all
// of which are covered by the [version policy].
//
// [version policy]: https://github.com/quorumlock/redlock/blob/main/docs/reference.md#version-policy
package node
