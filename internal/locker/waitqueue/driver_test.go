package waitqueue

import (
	"strconv"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

func TestPollWaitsForAdmissionAndCountsUntilItIsDecided(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		capacity := f.freeCapacity()
		f.limiter.SetOverloaded(true)
		f.arrive(lockTopic, waiting.Single)
		// This call has no entry on the nodes, so its departure is no reason to hurry.
		impatient, _ := f.arrive(lockTopic, waiting.Single)
		f.Depart(impatient)
		f.advance(time.Second)
		f.requireNoRequests()
		f.limiter.SetOverloaded(false)
		// The second poll, which stores the entry, is admitted without a wait.
		for range 2 {
			f.requireRequests(protocol.OpPoll)
			if got := f.freeCapacity(); got != capacity-1 {
				f.t.Errorf("free capacity during a poll is %d of %d", got, capacity)
			}
			f.advance(roundTrip)
		}
	})
}

// The entry of a call that has left blocks the waiters of other Lockers.
func TestRemovalOfAnEntryNeedsNoAdmission(t *testing.T) {
	for name, wait := range map[string]time.Duration{"no poll is held back": 0, "a poll is held back": 2 * time.Second} {
		t.Run(name, func(t *testing.T) {
			runWithDriver(t, func(f *fixture) {
				call, _ := f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
				f.limiter.SetOverloaded(true)
				f.advance(wait)
				f.requireNoRequests()
				f.Depart(call)
				entries := f.requireRequests(protocol.OpPoll)[0].QueueEntries
				if len(entries) != 1 || entries[0].Live != 0 {
					f.t.Errorf("the poll has the entries %+v", entries)
				}
				f.limiter.SetOverloaded(false)
			})
		})
	}
}

func TestEntriesThatHaveLostTheirQuorumAreRemovedWithoutAdmission(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		f.editReplies(func(reply *protocol.Reply) { reply.Vote = quorum.Unknown })
		for len(f.takeRequests()) == 0 {
			f.advance(ms)
		}
		f.limiter.SetOverloaded(true)
		f.advance(roundTrip)
		f.requireRequests(protocol.OpPoll)
		f.limiter.SetOverloaded(false)
	})
}

// The Driver's clock may be slow against that of its timer, so that a tick finds nothing due.
func TestTickThatComesEarlyIsRepeated(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		f.tickTimer.Reset(ms)
		f.advance(time.Second)
		f.requireRequests(protocol.OpPoll)
	})
}

func TestIdleWaiterPollsAtEveryHeartbeatAndKeepsTheSubscriptions(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		f.editReplies(func(reply *protocol.Reply) { reply.Token = farToken })
		f.deps.Subscriptions.Release()
		for range 5 {
			f.advance(time.Second)
			f.requireRequests(protocol.OpPoll)
		}
		if !f.deps.Subscriptions.Ready() {
			f.t.Error("the subscriptions have ended while a call waits")
		}
		f.deps.Subscriptions.Retain()
		if token := f.deps.Tokens.Propose(); token <= farToken {
			f.t.Errorf("the proposal %d is not above the token that the polls have read", token)
		}
	})
}

// Nodes 0 and 1 hand the lock off to a call that never collects it. Each requireRequests call checks and consumes node
// 0's new requests.
func TestKeyThatACallHasNotPickedUpIsReleased(t *testing.T) {
	endings := map[string]func(*fixture, *waiting.Call){
		"Depart": (*fixture).Depart,
		"Close":  func(f *fixture, _ *waiting.Call) { f.Close() },
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			runWithDriver(t, func(f *fixture) {
				call, _ := f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
				value := f.publishHandoff(call, 0, 1)
				end(f, call)
				if got := f.requireRequests(protocol.OpRelease)[0]; got.Key != "x" || got.Value != value {
					f.t.Errorf("%s=%s is released", got.Key, got.Value)
				}
				// A node that hands the key off only now has missed that release.
				f.publishHandoff(call, 0)
				f.requireRequests(protocol.OpRelease)
			})
		})
	}
}

func TestCloseRemovesEntriesWithoutTheUsualDelay(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		call, wakeups := f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		f.publishHandoff(call, 0, 1)
		<-wakeups
		f.Depart(call)
		f.requireNoRequests()
		f.Close()
		f.requireRequests(protocol.OpPoll)
	})
}

// Without the poll, the nodes would hand the key to a waiter behind the call.
func TestKeyThatAWaitingCallDeclinesIsHandedOffAfterThePoll(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		// A reader takes no handoff.
		call, _ := f.arriveAndWaitUntilQueued(lockTopic, waiting.Reader)
		f.publishHandoff(call, 0, 1)
		f.requireRequests(protocol.OpPoll, protocol.OpHandoff)
	})
}

func TestKeyForADepartedCallIsHandedOffWithAHigherTokenBeforeThePoll(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		call, _ := f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		// This reader takes no handoff, and causes the poll.
		f.arrive(lockTopic, waiting.Reader)
		f.Depart(call)
		f.advance(3 * roundTrip)
		f.takeRequests()
		value := f.publishHandoff(call, 0, 1)
		if handoff := f.requireRequests(protocol.OpHandoff, protocol.OpPoll)[0]; handoff.Value != value || handoff.Token <= farToken {
			f.t.Errorf("%s is handed off with the token %d", handoff.Value, handoff.Token)
		}
	})
}

// Between a release and the poll, a newcomer would find the lock free and nobody waiting.
func TestKeyFromAMinorityIsReleasedAfterThePoll(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		call, _ := f.arriveAndWaitUntilQueued(lockTopic, waiting.Single)
		value := f.publishHandoff(call, 0)
		f.advance(nodeTimeout)
		if release := f.requireRequests(protocol.OpPoll, protocol.OpRelease)[1]; release.Value != value || release.TTL != ttl {
			f.t.Errorf("%s is released, with repeats for %v", release.Value, release.TTL)
		}
	})
}

// heldClaim returns the claim of a key that was handed off, on which the nodes have named the next waiter.
func (f *fixture) heldClaim(key, next string) *claim.Claim {
	fromNodes := []waiting.NodeGrant{{Next: next}, {Next: next}, {}}
	return f.deps.Claims.FromGrant(&waiting.Grant{Key: key, Value: "held", TTL: ttl, Nodes: fromNodes})
}

// A nil successor means a plain release, and an empty one lets the nodes choose the waiter. After a handoff, the lock
// counts as contended for one node timeout.
func TestSuccessorOfName(t *testing.T) {
	tests := []struct {
		name                       string
		next                       string
		holderQueued, unsubscribed bool
		want                       *claim.Successor
	}{
		{name: "nobody seems to wait"},
		{name: "the nodes have named a waiter", next: "w", want: &claim.Successor{Waiter: "w"}},
		{name: "the holder has had to wait itself", holderQueued: true, want: &claim.Successor{}},
		{name: "without subscriptions, the named waiter may be stale", next: "w", unsubscribed: true},
		{name: "without subscriptions, a holder that waited lets the nodes choose", next: "w", unsubscribed: true, holderQueued: true, want: &claim.Successor{}},
	}
	for _, test := range tests {
		runWithDriver(t, func(f *fixture) {
			f.nodes[0].setWorking(!test.unsubscribed)
			f.nodes[1].setWorking(!test.unsubscribed)
			got := f.SuccessorOfName(f.heldClaim("x", test.next), test.holderQueued)
			if !sameSuccessor(got, test.want) {
				f.t.Errorf("%s: the successor is %+v, want %+v", test.name, got, test.want)
			}
			f.advance(nodeTimeout - 1)
			if f.Contended(lockTopic) != (test.want != nil) || f.Contended(waiting.Topic{Key: "y"}) {
				f.t.Errorf("%s: Contended does not follow the handoff", test.name)
			}
			f.advance(1)
			if f.Contended(lockTopic) {
				f.t.Errorf("%s: the lock is still contended after a node timeout", test.name)
			}
		})
	}
}

func sameSuccessor(a, b *claim.Successor) bool { return a == b || a != nil && b != nil && *a == *b }

func TestPermitIsHandedOffOnlyIfSomebodyMayWait(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		family, _ := keyspace.Space{}.SemaphoreFamily("p")
		topic := waiting.Topic{Key: family, Slots: 3}
		permit := f.heldClaim(keyspace.Slot(family, 1), "")
		const holderWaited, holderDidNotWait = true, false
		assertSuccessor := func(holderQueued bool, want *claim.Successor) {
			f.t.Helper()
			if got := f.SuccessorOfPermit(permit, 3, holderQueued); !sameSuccessor(got, want) {
				f.t.Errorf("the successor is %+v, want %+v", got, want)
			}
		}
		assertSuccessor(holderDidNotWait, nil)
		assertSuccessor(holderWaited, &claim.Successor{Permits: 3})
		call, _ := f.arriveAndWaitUntilQueued(topic, waiting.Single)
		if !f.Contended(topic) {
			f.t.Error("the semaphore is not contended although a call waits")
		}
		assertSuccessor(holderDidNotWait, &claim.Successor{Permits: 3})
		// The second release overlaps with the first, so the Locker names the waiter.
		assertSuccessor(holderDidNotWait, &claim.Successor{Permits: 3, Waiter: protocol.WaiterName(protocol.WithSlotCount(call.Values[0], 3), ttl)})
	})
}

func TestHandoffsOfManyNamesAreRememberedUpToALimit(t *testing.T) {
	runWithDriver(t, func(f *fixture) {
		for n := range maxRememberedHandoffs + 1 {
			if n > 0 && !f.Contended(waiting.Topic{Key: "0"}) {
				f.t.Fatalf("the first of %d handoffs is forgotten", n)
			}
			f.SuccessorOfName(f.heldClaim(strconv.Itoa(n), "w"), false)
		}
		if got := len(f.lastHandoffAtByTopic); got > maxRememberedHandoffs {
			f.t.Errorf("%d handoffs are remembered", got)
		}
	})
}
