package protocol

import (
	"strconv"
	"time"
)

// This file has the operations that decide whether a node may vote (R9, R10).

// Mark is a request that reads a node's highest token counter, its clock and its MaxTTL. They are needed
// to let another node vote again after its quarantine; see [MarkReply].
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

func (c CatchUp) Request() Request {
	req := Request{
		Op:         OpCatchUp,
		Token:      c.Floor,
		Other:      strconv.FormatUint(c.SurveyedAt, 10),
		Next:       formatUnlessZero(uint64(c.SurveyedMaxTTL.Milliseconds())),
		Live:       c.Grace,
		TTL:        c.MaxTTL,
		Quarantine: c.MinQuarantine,
		Value:      formatUnlessZero(c.ClientUnixMillis),
	}
	if c.LongLockTTL != 0 {
		req.long = &longLockFields{ttl: c.LongLockTTL, step: c.LongLockStep}
	}
	return req
}

func CatchUpOf(req *Request) CatchUp {
	return CatchUp{
		Floor:            req.Token,
		SurveyedAt:       parseUnsigned(req.Other),
		SurveyedMaxTTL:   time.Duration(parseUnsigned(req.Next)) * time.Millisecond,
		Grace:            req.Live,
		MaxTTL:           req.TTL,
		MinQuarantine:    req.Quarantine,
		ClientUnixMillis: parseUnsigned(req.Value),
		LongLockTTL:      req.long.orZero().ttl,
		LongLockStep:     req.long.orZero().step,
	}
}

// Watch is a request that checks that a node has lost no data since its epoch (its membership record) was
// written; see [EpochStatus].
type Watch struct {
	// ExpectEpoch makes a missing epoch record count as lost data. If it is false, such a node is taken
	// for a new one that may still be bootstrapped.
	ExpectEpoch bool
}

func (w Watch) Request() Request {
	return Request{Op: OpWatch, Other: formatFlag(w.ExpectEpoch)}
}

func WatchOf(req *Request) Watch {
	return Watch{ExpectEpoch: req.Other != ""}
}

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
	// MinQuarantine is the shortest length of the quarantine.
	MinQuarantine time.Duration
	// LongestTTL is the longest TTL that any unlisted lock in the fleet may have, or 0 if the client does not know.
	LongestTTL time.Duration
	// ClientUnixMillis is the time on the client's clock. It keeps a quarantine from ending early when
	// the node's clock is set forward.
	ClientUnixMillis uint64
}

func (a Admit) Request() Request {
	return Request{
		Op:         OpAdmit,
		Other:      formatFlag(a.ExpectEpoch),
		Suffix:     formatFlag(a.GivesHeadStart),
		Quarantine: a.MinQuarantine,
		TTL:        a.LongestTTL,
		Value:      formatUnlessZero(a.ClientUnixMillis),
	}
}

func AdmitOf(req *Request) Admit {
	return Admit{
		ExpectEpoch:      req.Other != "",
		GivesHeadStart:   req.Suffix != "",
		MinQuarantine:    req.Quarantine,
		LongestTTL:       req.TTL,
		ClientUnixMillis: parseUnsigned(req.Value),
	}
}

// formatUnlessZero returns a number as text for a field of Request, or the empty string for 0.
func formatUnlessZero(number uint64) string {
	if number == 0 {
		return ""
	}
	return strconv.FormatUint(number, 10)
}

// formatFlag returns a flag as text for a field of Request.
func formatFlag(set bool) string {
	if set {
		return "1"
	}
	return ""
}

// parseUnsigned returns the value of a decimal number, or 0 if the text is none.
func parseUnsigned(text string) uint64 {
	if text == "" {
		return 0 // ParseUint would allocate an error.
	}
	number, _ := strconv.ParseUint(text, 10, 64)
	return number
}

// parseDeadline reads the deadline of a Vouch. The empty string means no deadline, and gives 0. The text
// "0" is a deadline in the past, and gives 1 so that the two cases differ.
func parseDeadline(text string) uint64 {
	if text == "" {
		return 0
	}
	return max(1, parseUnsigned(text))
}
