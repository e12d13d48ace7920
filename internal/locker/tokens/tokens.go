// Package tokens proposes fencing tokens (R10).
//
// A client proposes a token with each acquire request, and a node accepts the proposal if it exceeds the node's
// counter. If a majority accepts the same proposal, the lock has its token after one round trip. To make that likely, a
// proposal is the current time in microseconds, or higher if the Locker has seen a larger token.
//
// Proposals affect only performance. The nodes' counters guarantee that tokens increase.
package tokens

import (
	"sync/atomic"
	"time"
)

// Proposer chooses the fencing tokens that one Locker proposes to the nodes. It is safe for concurrent use.
type Proposer struct {
	fencingEnabled bool

	// largestKnownToken is the largest token that has been proposed or observed.
	largestKnownToken atomic.Uint64
}

// NewProposer makes a Proposer. Without fencing, all its proposals are 0.
func NewProposer(fencing bool) *Proposer { return &Proposer{fencingEnabled: fencing} }

// Propose returns a token above every token that has been proposed or observed.
func (p *Proposer) Propose() uint64 {
	if !p.fencingEnabled {
		return 0
	}
	for {
		largest := p.largestKnownToken.Load()
		proposal := max(uint64(time.Now().UnixMicro()), largest+1)
		if p.largestKnownToken.CompareAndSwap(largest, proposal) {
			return proposal
		}
	}
}

// Observe records a token that a node has reported, so that later proposals are larger.
func (p *Proposer) Observe(token uint64) {
	for {
		largest := p.largestKnownToken.Load()
		if token <= largest || p.largestKnownToken.CompareAndSwap(largest, token) {
			return
		}
	}
}
