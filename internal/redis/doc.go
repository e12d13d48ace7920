// Package redis is the half of the library that talks to individual Redis or Valkey masters. It turns a request into
// commands, sends them, and returns one node's vote within a time limit. This package has no code; its subpackages do.
//
// It never decides whether a lock is acquired. That is the job of the other half, internal/locker, which calls this half
// through the interface nodeapi.Node. Outside tests, neither half imports the other; internal/test/structure enforces this.
// Both use internal/protocol for requests and replies, internal/keyspace for key names, and internal/nodeerror for errors.
//
// These packages work with any client library:
//
//	transport    queues and batches the requests to one master; handles timeouts, retries and failovers
//	servercheck  checks whether a server's version, role and configuration are suitable for locks
//	driver       defines the interfaces that an adapter for a client library implements
//	wire         encodes commands, parses results, and contains the Lua scripts that run on the server
//
// Only these packages depend on go-redis:
//
//	redisnode    creates the node for a go-redis client or an address
//	goredis      adapts a go-redis client to the interfaces of driver
//	address      parses node addresses and creates clients for them, including those behind Sentinel
//	cluster      provides a client that follows one hash slot of a Redis Cluster
//
// To follow a request, start in transport. It adds the request to a batch, has wire encode the batch, and sends it over a
// driver.Conn whose server has passed the handshake. A script in wire/lua casts the vote, and wire parses the result into
// the reply.
package redis
