package node

import (
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Command is a single script call as received by a server and decoded by [ParseCommand]. It has the following fields:
//
//	Op       Op        the operation, which is the same for all Requests
//	Rules    Rules     the subset of the client's rules that the script needs
//	Requests []Request a single request, unless the operation handles multiple locks in one call
type Command = wire.Command

// ParseCommand decodes a Redis command, for use in proxies, tests and simulations. The elements of words may be strings
// or numbers. ok is false if the command is not a Node operation.
func ParseCommand(words []any) (c Command, ok bool) { return wire.ParseCommand(words) }

// ParseReply decodes a server's response to a request in the same way as a [Redis] node. It does not verify that the
// response belongs to the request.
func ParseReply(req Request, answer Result, rules Rules) Reply {
	return wire.ParseReply(&req, wire.WithoutReceipt(answer), &rules)
}

// Recognise returns the operation and the lock values contained in a Redis command. ok is false if the command contains
// no lock values.
func Recognise(words []string) (op Op, values []string, ok bool) { return wire.ValuesInCommand(words) }

// EpochRecord is a node's epoch: the record of its membership in a fleet, stored in the key redlock:epoch. The type is
// intended only for diagnostics; the server-side scripts decide whether the node votes. It has the following fields:
//
//	Identity   string        the master_replid of the dataset with which the node is allowed to vote
//	MaxTTL     time.Duration the longest TTL that a quarantine covers
//	N          int           the number of nodes in the fleet
//	Admitted   time.Time     the start of the quarantine, on the node's clock
//	Quarantine time.Duration the duration of the quarantine
//	CaughtUp   bool          the node has a token floor, which is required for voting
//	Groups     int           the number of fleets that locks are sharded across; 1 without groups
//	Group      int           the zero-based index of this fleet
//
// The Left(now time.Time) method returns the quarantine time remaining at the given time.
type EpochRecord = protocol.EpochRecord

// ParseEpoch parses the value of the key redlock:epoch. ok is false if text is not a valid epoch record.
func ParseEpoch(text string) (record EpochRecord, ok bool) { return protocol.ParseEpoch(text) }
