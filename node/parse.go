package node

import (
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Command is one call of a script, as a server gets it. [ParseCommand] reads it.
//
//	Op       Op        the operation of all Requests
//	Rules    Rules     the client's rules, as far as the script needs them
//	Requests []Request more than one only for an operation that takes several locks at once
type Command = wire.Command

// ParseCommand reads a command on the wire. It is for proxies, tests and simulations. The words may be
// strings or numbers. ok is false if the command is not a Node's operation.
func ParseCommand(words []any) (c Command, ok bool) { return wire.ParseCommand(words) }

// ParseReply reads the answer of a server to one request, as a [Redis] does. It does not check that the answer
// belongs to the request.
func ParseReply(req Request, answer Result, rules Rules) Reply {
	return wire.ParseReply(&req, wire.WithoutReceipt(answer), &rules)
}

// Recognise returns the operation of a command on the wire, and the lock values that it contains. ok is
// false if the command contains none.
func Recognise(words []string) (op Op, values []string, ok bool) { return wire.ValuesInCommand(words) }

// EpochRecord is a node's epoch: the record of its membership in a fleet, stored in the key redlock:epoch.
// This type serves only for reports to operators. The scripts on the node decide whether the node votes.
//
//	Identity   string        the master_replid of the data that may vote
//	MaxTTL     time.Duration the longest TTL that a quarantine covers
//	N          int           the number of nodes in the fleet
//	Admitted   time.Time     the start of the quarantine, on the node's clock
//	Quarantine time.Duration the length of the quarantine
//	CaughtUp   bool          the node has a token floor, without which it does not vote
//	Groups     int           the number of fleets over which the names are spread; 1 without groups
//	Group      int           the number of this fleet among them, counted from 0
//
// Its method Left(now time.Time) returns how much of the quarantine remains at that time.
type EpochRecord = protocol.EpochRecord

// ParseEpoch reads the value of the key redlock:epoch. ok is false if the text is no such value.
func ParseEpoch(text string) (record EpochRecord, ok bool) { return protocol.ParseEpoch(text) }
