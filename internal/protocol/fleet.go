package protocol

import (
	"time"
)

// This file has the operations that decide whether a node may vote (R9, R10).

// Mark is a request that reads a node's highest token counter, its clock and its MaxTTL. They are needed
// to let another node vote again after its quarantine; see [EpochStatus].
type Mark struct{}

func (Mark) Request() Request {
	return Request{Op: OpMark}
}

// CatchUp is a request that lets a node vote again after its quarantine. It gives the node a lower bound
// for its fencing tokens (the token floor). The node refuses if its quarantine is not over.
type CatchUp struct {
	// Floor is the number that the node's tokens must stay above.
	Floor uint64
	// SurveyedAt is this node's time in µs just before the client read the other nodes to compute Floor.
	// It comes from a Survey. The node refuses if its quarantine was not over by then.
	SurveyedAt uint64
	// SurveyedMaxTTL is the MaxTTL that the node had at the time SurveyedAt. The node refuses if an
	// operator has changed its MaxTTL since. Zero skips this check.
	SurveyedMaxTTL time.Duration
	// Grace is extra time that must have passed since the end of the quarantine. It is 0 if enough other
	// nodes vote.
	Grace time.Duration
	// MaxTTL becomes the node's MaxTTL, unless it is 0.
	MaxTTL time.Duration
	// MinQuarantine is the shortest length of the node's quarantine. It applies only together with
	// MaxTTL.
	MinQuarantine time.Duration
	// ClientUnixMillis is the time on the client's clock. It keeps a quarantine from ending early when
	// the node's clock is set forward.
	ClientUnixMillis uint64
	// LongLockTTL is the longest TTL of a long lock that any node has reported, or 0.
	LongLockTTL time.Duration
	// LongLockStep says what is done about those locks. It applies only together with LongLockTTL.
	LongLockStep LongLockStep
}

func (c CatchUp) Request() Request { return Request{Op: OpCatchUp, Parameters: c} }

// Watch is a request that checks that a node has lost no data since its epoch (its membership record) was
// written; see [EpochStatus].
type Watch struct {
	// ExpectEpoch makes a missing epoch record count as lost data. If it is false, such a node is taken
	// for a new one that may still be bootstrapped.
	ExpectEpoch bool
}

func (w Watch) Request() Request { return Request{Op: OpWatch, Parameters: w} }

// CheckWrite is a request that changes no lock, but fails if the server would reject an acquisition with an error.
// The vote is Granted if the node votes.
type CheckWrite struct {
	// Key is the key of a lock, which may be held.
	Key string
}

func (c CheckWrite) Request() Request {
	return Request{Op: OpCheckWrite, Key: c.Key}
}

// Admit is a request that starts the quarantine of a node that has lost its data or evicted keys; see
// [EpochStatus].
type Admit struct {
	// ExpectEpoch starts a quarantine even on a node that has no epoch record. If it is false, such a node
	// gets none, so that it can still be bootstrapped.
	ExpectEpoch bool
	// GivesHeadStart lets the time from now on count towards the quarantine of a node that gets no epoch record.
	GivesHeadStart bool
	// WatchRecord is the latest [EpochStatus.WatchRecord] of the node. Only the node can interpret it.
	WatchRecord string
	// MinQuarantine is the shortest length of the quarantine.
	MinQuarantine time.Duration
	// LongestTTL is the longest TTL that any unlisted lock in the fleet may have, or 0 if the client does not know.
	LongestTTL time.Duration
	// ClientUnixMillis is the time on the client's clock. It keeps a quarantine from ending early when
	// the node's clock is set forward.
	ClientUnixMillis uint64
}

func (a Admit) Request() Request { return Request{Op: OpAdmit, Parameters: a} }
