package protocol

// This file has the request with which a catch-up and Bootstrap examine a node, and its reply.

import (
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// Survey is a request that finds out whether a node is new and empty; see [SurveyReply].
type Survey struct {
	// Pattern is the glob pattern of the keys that may be locks.
	Pattern string
	// Cursor is empty in the first request. To continue an unfinished Survey, set it to the Cursor of the
	// last reply.
	Cursor string
}

func (s Survey) Request() Request { return Request{Op: OpSurvey, Parameters: s} }

// State is the state of a node as reported by a Survey.
type State string

const (
	// StateBlank means that the node has no epoch and no keys that may be locks.
	StateBlank State = "blank"
	// StateValid means that the node may vote.
	StateValid State = "valid"
	// StateEpoch means that the node has an epoch that is not valid for this client.
	StateEpoch State = "epoch"
	// StateKeys means that the node has no epoch, but keys that may be locks.
	StateKeys State = "keys"
	// StateEvicted means that the node has no epoch, but may have evicted it together with locks.
	StateEvicted State = "evicted"
	// StateReplica means that the node is not a master.
	StateReplica State = "replica"
	// StateMore means that more keys remain to be read with the cursor of the reply.
	StateMore State = "more"
)

// SurveyReply is what a Survey has found on a node.
type SurveyReply struct {
	// State says whether the node is empty, in use, or not yet fully read.
	State State
	// Identity identifies the node's data. It changes when the node restarts.
	Identity        string
	Now             uint64
	MaxTTL          time.Duration
	LongLockTTL     time.Duration
	HasPlaceholders bool
	// Cursor is where the next Survey continues, if State is StateMore.
	Cursor string
}

// SurveyReplyOf reads the reply to a Survey.
func SurveyReplyOf(reply *Reply) SurveyReply {
	return SurveyReply{
		State:       reply.State,
		Identity:    reply.Identity,
		Now:         reply.Now,
		MaxTTL:      reply.MaxTTL,
		Cursor:      reply.Key,
		LongLockTTL: reply.long.orZero().ttl,

		HasPlaceholders: reply.long.orZero().hasPlaceholders,
	}
}

func (s SurveyReply) Reply() Reply {
	long := listSummary(s.LongLockTTL, s.HasPlaceholders)
	return Reply{Vote: quorum.Granted, State: s.State, Identity: s.Identity, Now: s.Now, MaxTTL: s.MaxTTL, Key: s.Cursor, long: long}
}
