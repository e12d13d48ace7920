package claim

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Refusal is the error of a failed attempt to acquire a lock. Its details help a waiting call to plan the next
// attempt. Users get only the field Err.
type Refusal struct {
	Err   error
	Tally broadcast.Tally

	// Permanent is true if a retry cannot succeed.
	Permanent bool

	// FreeIn is the time until enough keys of other holders have expired, or settings.Forever.
	FreeIn time.Duration

	// Bid is the acquire request that has failed. It is nil if the attempt ended without one.
	Bid *Bid

	// RolledBack tracks the attempt's values, which are being released. Until the nodes have answered those
	// releases, the keys would block the next attempt.
	RolledBack []*Claim
}

// Refuse makes a Refusal from the replies of the nodes and the error for the user.
func Refuse(t broadcast.Tally, err error) *Refusal {
	return &Refusal{Err: err, Tally: t, Permanent: t.FailedPermanently(), FreeIn: t.TimeUntilFree()}
}

// AsRefusal returns err as a Refusal, or nil if it is none. Refusals are never wrapped.
func AsRefusal(err error) *Refusal {
	refusal, _ := err.(*Refusal)
	return refusal
}

func (r *Refusal) Error() string { return r.Err.Error() }

// HeldByAnother reports whether the round was lost because another client has the key.
func (r *Refusal) HeldByAnother() bool { return r.Tally.Outcome == quorum.Held }

// Outage reports whether the attempt has failed because too few nodes work. A node counts as working if it rejects
// only this request, for example for lack of permission on the key.
func (r *Refusal) Outage() bool {
	works := func(reply *protocol.Reply) bool { return reply.Err == nil || reply.Permanent && reply.Sent }
	return r.Tally.Replies != nil && !broadcast.IsMajority(r.Tally.Replies, works)
}

// Confirm returns nil if the requested locks may be used: a majority has granted them, a majority has their
// fencing token, and validity is left. Otherwise it returns a *Refusal, or the error of an interrupted wait.
//
// If the nodes disagree about the token, Confirm sets WroteTokenBack and waits for a second round trip.
// await performs that wait, and returns an error if it is interrupted.
func (b *Bid) Confirm(await func(decided <-chan struct{}) error) error {
	won := b.Outcome() == quorum.Won
	if won && b.Claims[0].registry.group.Settings.Fencing {
		if err := b.agreeOnToken(await); err != nil {
			return err
		}
	}
	if won && b.isStillValid() {
		return nil
	}
	t := b.Tally()
	return Refuse(t, b.Explain(t))
}

// isStillValid reports whether a bid that has won may still be relied on. It reads the clock again, because the process
// may have been suspended since the win.
func (b *Bid) isStillValid() bool {
	now := b.Claims[0].registry.group.Clock.Now()
	return now.Before(b.ValidUntil()) && b.WithinQuarantine(now)
}

// Explain returns the user's error for a bid that has failed with the replies in t.
func (b *Bid) Explain(t broadcast.Tally) error {
	if t.Outcome == quorum.Held {
		return b.Claims[0].registry.HeldError(t)
	}
	return t.RoundError()
}
