package protocol

import (
	"strconv"
	"time"
)

// This file has the operations that decide whether a node may vote (R9, R10).

// Mark reads what another node needs from this one to catch up; see [MarkReply].
type Mark struct{}

// Request returns the Mark in its envelope.
func (Mark) Request() Request {
	return Request{Op: OpMark}
}

// Settle gives a node its token floor after its quarantine, so that the node votes again. It is
// refused if the quarantine is not over.
type Settle struct {
	// Floor is the number that the node's tokens must stay above.
	Floor uint64
	// SurveyedAt is the node's time in µs at a Survey that was made before the other nodes were read.
	// The quarantine must have been over by then.
	SurveyedAt uint64
	// SurveyedMaxTTL is the node's MaxTTL at that Survey. The Settle is refused if an operator has
	// changed it since. With 0 it is not compared.
	SurveyedMaxTTL time.Duration
	// Grace is how long the quarantine must have been over. It is 0 unless too few other nodes vote.
	Grace time.Duration
	// MaxTTL becomes the node's MaxTTL, unless it is 0.
	MaxTTL time.Duration
	// MinQuarantine is the shortest length of the node's quarantine. It applies only together with
	// MaxTTL.
	MinQuarantine time.Duration
	// ClientUnixMillis is the time on the client's clock. It keeps a quarantine from ending early when
	// the node's clock is set forward.
	ClientUnixMillis uint64
}

// Request returns the Settle in its envelope.
func (s Settle) Request() Request {
	return Request{
		Op:         OpSettle,
		Token:      s.Floor,
		Other:      strconv.FormatUint(s.SurveyedAt, 10),
		Next:       formatOptional(uint64(s.SurveyedMaxTTL.Milliseconds())),
		Live:       s.Grace,
		TTL:        s.MaxTTL,
		Quarantine: s.MinQuarantine,
		Value:      formatOptional(s.ClientUnixMillis),
	}
}

// SettleOf returns the Settle that an envelope carries.
func SettleOf(req *Request) Settle {
	return Settle{
		Floor:            req.Token,
		SurveyedAt:       parseUnsigned(req.Other),
		SurveyedMaxTTL:   time.Duration(parseUnsigned(req.Next)) * time.Millisecond,
		Grace:            req.Live,
		MaxTTL:           req.TTL,
		MinQuarantine:    req.Quarantine,
		ClientUnixMillis: parseUnsigned(req.Value),
	}
}

// Survey finds out whether a node is new and empty; see [SurveyReply].
type Survey struct {
	// Pattern is the glob pattern of the keys that may be locks.
	Pattern string
	// Cursor is empty at first, and then the Cursor of a reply with StateMore.
	Cursor string
}

// Request returns the Survey in its envelope.
func (s Survey) Request() Request {
	return Request{Op: OpSurvey, Other: s.Pattern, Value: s.Cursor}
}

// SurveyOf returns the Survey that an envelope carries.
func SurveyOf(req *Request) Survey {
	return Survey{Pattern: req.Other, Cursor: req.Value}
}

// Vouch lets a new node vote without a quarantine. It is refused if the node has an epoch already.
type Vouch struct {
	// Identity identifies the node's data at the Survey. The Vouch is refused if the node has other
	// data now.
	Identity string
	// Floor is the number that the node's tokens must stay above.
	Floor uint64
	// Deadline is the node's time in µs after which the Vouch is refused. With 0 there is no deadline.
	Deadline uint64
}

// Request returns the Vouch in its envelope.
func (v Vouch) Request() Request {
	return Request{Op: OpVouch, Other: v.Identity, Token: v.Floor, Value: formatOptional(v.Deadline)}
}

// VouchOf returns the Vouch that an envelope carries.
func VouchOf(req *Request) Vouch {
	return Vouch{Identity: req.Other, Floor: req.Token, Deadline: parseDeadline(req.Value)}
}

// SetMaxTTL changes a node's MaxTTL. The MaxTTL of the reply is the old one. The request is refused if
// the node has no epoch.
type SetMaxTTL struct {
	// MaxTTL is the new MaxTTL.
	MaxTTL time.Duration
}

// Request returns the SetMaxTTL in its envelope.
func (s SetMaxTTL) Request() Request {
	return Request{Op: OpSetMaxTTL, TTL: s.MaxTTL}
}

// SetMaxTTLOf returns the SetMaxTTL that an envelope carries.
func SetMaxTTLOf(req *Request) SetMaxTTL {
	return SetMaxTTL{MaxTTL: req.TTL}
}

// Watch checks that a node still has the data for which its epoch was written; see [EpochStatus].
type Watch struct {
	// ExpectEpoch makes a missing epoch count as lost data. Otherwise the node may belong to a new
	// fleet, which must stay fit for Bootstrap.
	ExpectEpoch bool
}

// Request returns the Watch in its envelope.
func (w Watch) Request() Request {
	return Request{Op: OpWatch, Other: formatFlag(w.ExpectEpoch)}
}

// WatchOf returns the Watch that an envelope carries.
func WatchOf(req *Request) Watch {
	return Watch{ExpectEpoch: req.Other != ""}
}

// Admit starts the quarantine of a node that has lost its data or evicted keys; see [EpochStatus].
type Admit struct {
	// ExpectEpoch starts the quarantine of a node without an epoch too. Otherwise such a node stays
	// fit for Bootstrap.
	ExpectEpoch bool
	// MinQuarantine is the shortest length of the quarantine.
	MinQuarantine time.Duration
	// LongestTTL is the longest TTL that any lock in the fleet may have, as far as the client knows,
	// or 0.
	LongestTTL time.Duration
	// ClientUnixMillis is the time on the client's clock. It keeps a quarantine from ending early when
	// the node's clock is set forward.
	ClientUnixMillis uint64
}

// Request returns the Admit in its envelope.
func (a Admit) Request() Request {
	return Request{
		Op:         OpAdmit,
		Other:      formatFlag(a.ExpectEpoch),
		Quarantine: a.MinQuarantine,
		TTL:        a.LongestTTL,
		Value:      formatOptional(a.ClientUnixMillis),
	}
}

// AdmitOf returns the Admit that an envelope carries.
func AdmitOf(req *Request) Admit {
	return Admit{
		ExpectEpoch:      req.Other != "",
		MinQuarantine:    req.Quarantine,
		LongestTTL:       req.TTL,
		ClientUnixMillis: parseUnsigned(req.Value),
	}
}

// formatOptional returns a number as text for the envelope, or the empty string for 0.
func formatOptional(number uint64) string {
	if number == 0 {
		return ""
	}
	return strconv.FormatUint(number, 10)
}

// formatFlag returns a flag as text for the envelope.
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

// parseDeadline reads the deadline of a Vouch from the envelope. Only the empty string means that
// there is none, so the deadline "0" becomes 1, which has passed as well.
func parseDeadline(text string) uint64 {
	if text == "" {
		return 0
	}
	return max(1, parseUnsigned(text))
}
