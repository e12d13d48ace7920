package waitqueue

import (
	"strconv"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

func TestPollWaitsForAdmissionAndCountsUntilItIsDecided(t *testing.T) {
	play(t, func(f *fixture) {
		room := f.room()
		f.limiter.SetOverloaded(true)
		f.arrive(lockTopic, waiting.Single)
		// This call has no entry on the nodes, so its departure is no reason to hurry.
		impatient, _ := f.arrive(lockTopic, waiting.Single)
		f.Depart(impatient)
		f.pass(time.Second)
		f.wantRequests()
		f.limiter.SetOverloaded(false)
		// The second poll, which stores the entry, is admitted without a wait.
		for range 2 {
			f.wantRequests(node.Poll)
			if got := f.room(); got != room-1 {
				f.t.Errorf("there is room for %d of %d broadcasts beside a poll", got, room)
			}
			f.pass(roundTrip)
		}
	})
}

// The entry of a call that has left holds up the waiters of other Lockers.
func TestRemovalOfAnEntryNeedsNoAdmission(t *testing.T) {
	for name, wait := range map[string]time.Duration{"no poll is held back": 0, "a poll is held back": 2 * time.Second} {
		t.Run(name, func(t *testing.T) {
			play(t, func(f *fixture) {
				call, _ := f.queue(lockTopic, waiting.Single)
				f.limiter.SetOverloaded(true)
				f.pass(wait)
				f.wantRequests()
				f.Depart(call)
				entries := f.wantRequests(node.Poll)[0].QueueEntries
				if len(entries) != 1 || entries[0].Live != 0 {
					f.t.Errorf("the poll has the entries %+v", entries)
				}
				f.limiter.SetOverloaded(false)
			})
		})
	}
}

func TestEntriesThatHaveLostTheirQuorumAreRemovedWithoutAdmission(t *testing.T) {
	play(t, func(f *fixture) {
		f.queue(lockTopic, waiting.Single)
		f.editReplies(func(reply *node.Reply) { reply.Vote = quorum.Unknown })
		for len(f.takeRequests()) == 0 {
			f.pass(ms)
		}
		f.limiter.SetOverloaded(true)
		f.pass(roundTrip)
		f.wantRequests(node.Poll)
		f.limiter.SetOverloaded(false)
	})
}

// The Driver's clock may be slow against that of its timer, so that a tick finds nothing due.
func TestTickThatComesEarlyIsRepeated(t *testing.T) {
	play(t, func(f *fixture) {
		f.queue(lockTopic, waiting.Single)
		f.tickTimer.Reset(ms)
		f.pass(time.Second)
		f.wantRequests(node.Poll)
	})
}

func TestIdleWaiterPollsAtEveryHeartbeatAndKeepsTheSubscriptions(t *testing.T) {
	play(t, func(f *fixture) {
		f.queue(lockTopic, waiting.Single)
		f.editReplies(func(reply *node.Reply) { reply.Token = farToken })
		f.deps.Subscriptions.Release()
		for range 5 {
			f.pass(time.Second)
			f.wantRequests(node.Poll)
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

func TestKeyThatACallHasNotPickedUpIsReleased(t *testing.T) {
	endings := map[string]func(*fixture, *waiting.Call){
		"Depart": (*fixture).Depart,
		"Close":  func(f *fixture, _ *waiting.Call) { f.Close() },
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			play(t, func(f *fixture) {
				call, _ := f.queue(lockTopic, waiting.Single)
				value := f.grant(call, 0, 1)
				end(f, call)
				if got := f.wantRequests(node.Release)[0]; got.Key != "x" || got.Value != value {
					f.t.Errorf("%s=%s is released", got.Key, got.Value)
				}
				// A node that hands the key over only now has missed that release.
				f.grant(call, 0)
				f.wantRequests(node.Release)
			})
		})
	}
}

func TestCloseRemovesEntriesWithoutTheUsualDelay(t *testing.T) {
	play(t, func(f *fixture) {
		call, wakeups := f.queue(lockTopic, waiting.Single)
		f.grant(call, 0, 1)
		<-wakeups
		f.Depart(call)
		f.wantRequests()
		f.Close()
		f.wantRequests(node.Poll)
	})
}

func TestUnwantedKeyIsPassedOnBeforeThePollWithAHigherToken(t *testing.T) {
	play(t, func(f *fixture) {
		// A reader takes no hand-over.
		call, _ := f.queue(lockTopic, waiting.Reader)
		value := f.grant(call, 0, 1)
		if pass := f.wantRequests(node.Pass, node.Poll)[0]; pass.Value != value || pass.Token <= farToken {
			f.t.Errorf("%s is passed on with the token %d", pass.Value, pass.Token)
		}
	})
}

// Between a release and the poll, a newcomer would find the name free and nobody waiting.
func TestKeyFromAMinorityIsReleasedAfterThePoll(t *testing.T) {
	play(t, func(f *fixture) {
		call, _ := f.queue(lockTopic, waiting.Single)
		value := f.grant(call, 0)
		f.pass(nodeTimeout)
		if release := f.wantRequests(node.Poll, node.Release)[1]; release.Value != value || release.TTL != ttl {
			f.t.Errorf("%s is released, with repeats for %v", release.Value, release.TTL)
		}
	})
}

// heldClaim returns the claim of a key that was handed over, on which the nodes have named the next waiter.
func (f *fixture) heldClaim(key, next string) *claim.Claim {
	fromNodes := []waiting.NodeGrant{{Next: next}, {Next: next}, {}}
	return f.deps.Claims.FromGrant(&waiting.Grant{Key: key, Value: "held", TTL: ttl, Nodes: fromNodes})
}

func TestWhoGetsALockThatIsReleased(t *testing.T) {
	tests := []struct {
		name               string
		next               string
		holderQueued, deaf bool
		want               *claim.Successor
	}{
		{name: "nobody seems to wait"},
		{name: "the nodes have named a waiter", next: "w", want: &claim.Successor{Waiter: "w"}},
		{name: "the holder has had to wait itself", holderQueued: true, want: &claim.Successor{}},
		{name: "the name may be out of date", next: "w", deaf: true},
		{name: "the nodes choose in that case", next: "w", deaf: true, holderQueued: true, want: &claim.Successor{}},
	}
	for _, test := range tests {
		play(t, func(f *fixture) {
			f.nodes[0].setWorking(!test.deaf)
			f.nodes[1].setWorking(!test.deaf)
			got := f.SuccessorOfName(f.heldClaim("x", test.next), test.holderQueued)
			if !sameSuccessor(got, test.want) {
				f.t.Errorf("%s: the successor is %+v, want %+v", test.name, got, test.want)
			}
			f.pass(nodeTimeout - 1)
			if f.Contended(lockTopic) != (test.want != nil) || f.Contended(waiting.Topic{Key: "y"}) {
				f.t.Errorf("%s: Contended does not follow the hand-over", test.name)
			}
			f.pass(1)
			if f.Contended(lockTopic) {
				f.t.Errorf("%s: the name is still contended after a node timeout", test.name)
			}
		})
	}
}

func sameSuccessor(a, b *claim.Successor) bool { return a == b || a != nil && b != nil && *a == *b }

func TestPermitIsHandedOverOnlyIfSomebodyMayWait(t *testing.T) {
	play(t, func(f *fixture) {
		family, _ := keyspace.Space{}.SemaphoreFamily("p")
		topic := waiting.Topic{Key: family, Slots: 3}
		permit := f.heldClaim(keyspace.Slot(family, 1), "")
		want := func(holderQueued bool, want *claim.Successor) {
			f.t.Helper()
			if got := f.SuccessorOfPermit(permit, 3, holderQueued); !sameSuccessor(got, want) {
				f.t.Errorf("the successor is %+v, want %+v", got, want)
			}
		}
		want(false, nil)
		want(true, &claim.Successor{Permits: 3})
		call, _ := f.queue(topic, waiting.Single)
		if !f.Contended(topic) {
			f.t.Error("the semaphore is not contended although a call waits")
		}
		want(false, &claim.Successor{Permits: 3})
		// The second release overlaps with the first, so the Locker names the waiter.
		want(false, &claim.Successor{Permits: 3, Waiter: protocol.WaiterName(protocol.WithSlotCount(call.Values[0], 3), ttl)})
	})
}

func TestHandOversOfManyNamesAreRememberedUpToALimit(t *testing.T) {
	play(t, func(f *fixture) {
		for n := range maxRememberedHandOvers + 1 {
			if n > 0 && !f.Contended(waiting.Topic{Key: "0"}) {
				f.t.Fatalf("the first of %d hand-overs is forgotten", n)
			}
			f.SuccessorOfName(f.heldClaim(strconv.Itoa(n), "w"), false)
		}
		if got := len(f.lastHandOverAtByTopic); got > maxRememberedHandOvers {
			f.t.Errorf("%d hand-overs are remembered", got)
		}
	})
}
