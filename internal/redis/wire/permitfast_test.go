package wire_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// The semaphore has ten permits. Locker A holds the last, and hands it off to Locker B.
const lastPermit = "{s}:permit:9"

// permitCount is the size of the semaphore that lastPermit belongs to.
const permitCount = 10

var (
	permitWaiter = entryOf("B", "w") + "#10:text*2#0"
	permitRival  = entryOf("C", "w") + "#10"
)

// enqueueInOrder returns the commands that queue the entries in order, each with its agent. None expires during the
// test.
func enqueueInOrder(entries ...string) (commands []string) {
	for i, entry := range entries {
		_, value, _ := strings.Cut(entry, "|")
		agent := fmt.Sprintf("@%s#%d", protocol.LockerIDOf(value), protocol.SlotCount(value))
		commands = append(commands, fmt.Sprintf("ZADD $queue %d %s -9e12 !%[2]s -9e12 %s", ownTicket+int64(i), entry, agent))
	}
	return commands
}

// waitersOf returns count queue entries of one Locker.
func waitersOf(locker string, count int) (entries []string) {
	for i := range count {
		entries = append(entries, fmt.Sprintf("%s%d#10", entryOf(locker, "n"), i))
	}
	return entries
}

// usualPermitQueue is the state that the fast path is made for.
var usualPermitQueue = enqueueInOrder(permitRival, permitWaiter)

// permitQueueStates maps a state of the queue and the permit key to the commands that produce it.
func permitQueueStates() map[string][]string {
	usualWith := func(commands ...string) []string { return slices.Concat(usualPermitQueue, commands) }
	agent := "@" + lockerID("B") + "#10"
	giver := "@" + lockerID("A") + "#10"
	withUnconfirmed := func(count float64) string { return fmt.Sprintf("ZADD $queue %.10f %s", -4e12+count/1024, agent) }
	states := map[string][]string{
		"usual":              usualPermitQueue,
		"empty":              {},
		"alone":              enqueueInOrder(permitWaiter),
		"first":              enqueueInOrder(permitWaiter, permitRival),
		"many of its own":    enqueueInOrder(append(waitersOf("B", 45), permitRival)...),
		"only its own":       enqueueInOrder(waitersOf("B", 40)...),
		"last entry scanned": enqueueInOrder(append(waitersOf("C", 32), waitersOf("B", 1)...)...),
		"too far back":       enqueueInOrder(append(waitersOf("C", 33), waitersOf("B", 1)[0], permitWaiter)...),
		"behind dead waiter": enqueueInOrder(entryOf("D", "w")+"#10", permitWaiter),
		"before a watcher":   append(enqueueInOrder(permitWaiter), enqueue(permitRival+"*2", protocol.WatcherTicketOffset)),
		"without an agent":   usualWith("ZREM $queue " + agent),
		"only an agent":      usualWith("ZREM $queue " + permitWaiter + " !" + permitWaiter),
		"four unconfirmed":   usualWith(withUnconfirmed(4)),
		"eight unconfirmed":  usualWith(withUnconfirmed(8)),
		"unconfirmed giver":  usualWith(strings.Replace(withUnconfirmed(8), agent, giver, 1)),
		"expired entry":      usualWith("ZADD $queue -1 !" + permitRival),
		"expired own entry":  usualWith("ZADD $queue -1 !" + permitWaiter),
		"expired agent":      usualWith("ZADD $queue -1 " + agent),
		"another type":       {"SET $queue x"},
		"free":               usualWith("DEL $key"),
		"held by another":    usualWith("SET $key other"),
		"barrier":            usualWith("SET $key " + protocol.BarrierMarker),
		"long lock":          usualWith(fmt.Sprintf("ZADD redlock:long $token %d:$key%s", len(lastPermit), holderValue)),
		"counter ahead":      usualWith("ZADD redlock:tokens 9e15 " + keyspace.CounterMember(lastPermit)),
		"out of memory":      usualWith("CONFIG SET maxmemory 1"),
	}
	for _, mark := range []string{"", "#9", "#11", "#010", "#10*2"} {
		states["own entry with "+mark] = enqueueInOrder(entryOf("B", "x")+mark, permitRival, permitWaiter)
		states["rival with "+mark] = enqueueInOrder(entryOf("C", "x")+mark, permitWaiter, permitRival)
	}
	return states
}

func (f queueFixture) permitHandoff(key string, slots int, value, successor string) *protocol.Request {
	handoff := protocol.Handoff{Key: key, Value: value, Successor: successor, Suffix: "suffix00", ProposedToken: f.proposedToken(), SlotCount: slots}
	return new(handoff.Request())
}

// The fast path for a permit handoff is only an optimisation, so the script must have the same effects without it.
// "#10" is the permit count, and "#010" a noncanonical spelling. Locker D is not subscribed. Slot 10 is out of range.
func TestFastPathOfPermits(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	for _, successor := range []string{permitWaiter, "", entryOf("B", "x") + "#010", entryOf("D", "w") + "#10"} {
		f.requireSameWithoutFastPath(f.permitHandoff(lastPermit, permitCount, holderValue, successor), usualRules, wire.NoEviction, permitQueueStates())
	}

	req := f.permitHandoff(lastPermit, permitCount, holderValue, permitWaiter)
	statesOfServer := make(map[string][]string)
	for state, setup := range serverStates {
		statesOfServer[state] = append(slices.Clone(usualPermitQueue), setup)
	}
	f.requireSameWithoutFastPath(req, usualRules, wire.NoEviction, statesOfServer)
	usual := map[string][]string{"usual": usualPermitQueue}
	f.requireSameWithoutFastPath(req, usualRules, wire.HasEvicted, usual)
	f.requireSameWithoutFastPath(req, protocol.Rules{N: 1}, wire.NoEviction, usual)
	f.requireSameWithoutFastPath(f.permitHandoff("{s}:permit:10", permitCount, holderValue, permitWaiter), usualRules, wire.NoEviction, usual)
	withoutSuffix := protocol.Handoff{Key: lastPermit, Value: holderValue, Successor: permitWaiter, ProposedToken: f.proposedToken(), SlotCount: 10}
	f.requireSameWithoutFastPath(new(withoutSuffix.Request()), usualRules, wire.NoEviction, usual)

	// The limit on unconfirmed permits does not apply when a Locker hands a permit to itself, or when the semaphore has
	// only one permit.
	ownValue := valueOf("B", "h")
	toItself := map[string][]string{}
	for _, state := range []string{"usual", "eight unconfirmed"} {
		toItself[state] = append(permitQueueStates()[state], "SET $key "+ownValue)
	}
	f.requireSameWithoutFastPath(f.permitHandoff(lastPermit, permitCount, ownValue, permitWaiter), usualRules, wire.NoEviction, toItself)
	onlyPermit := map[string][]string{"usual": enqueueInOrder(entryOf("B", "w") + "#1")}
	f.requireSameWithoutFastPath(f.permitHandoff(firstPermit, 1, holderValue, ""), usualRules, wire.NoEviction, onlyPermit)
}

// A fast path that never applies would pass TestFastPathOfPermits.
func TestFastPathOfPermitsServesTheUsualCase(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	for _, successor := range []string{permitWaiter, ""} {
		req := f.permitHandoff(lastPermit, permitCount, holderValue, successor)
		fast := f.encodeWithScript(req, usualRules, wire.NoEviction, onlyFastPath)
		general := f.encodeWithScript(req, usualRules, wire.NoEviction, withoutFastPath)
		for _, state := range []string{"usual", "many of its own", "too far back", "four unconfirmed"} {
			setup := permitQueueStates()[state]
			require.Equal(t, fmt.Sprint(fast[2:], state), f.runAndDescribe(setup, req, fast), f.runAndDescribe(setup, req, general))
		}
	}
}

// A proposed token far ahead of the server's clock must be capped. "at the cap" means between a minute and an hour
// above the fixture's normal token, which is a time in µs. The cap depends on the time, so TestFastPathOfPermits cannot
// compare it.
func TestFastPathOfPermitsCapsTheToken(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	handoff := protocol.Handoff{Key: lastPermit, Value: holderValue, Successor: permitWaiter, Suffix: "suffix00", ProposedToken: 2 * f.proposedToken(), SlotCount: 10}
	req := new(handoff.Request())
	f.runAndDescribe(usualPermitQueue, req, f.encodeWithScript(req, usualRules, wire.NoEviction, onlyFastPath))
	counter := f.client.ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(lastPermit)).Val()
	require.Equal(t, "counter", f.describeNumber(int64(counter)), "at the cap")
}

// A quadratic search for the slot number that restarted at each digit would block the server for minutes, and the test
// would time out.
func TestPermitWithANameOfManyDigits(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	req := f.permitHandoff(strings.Repeat("1", 128<<10)+lastPermit, permitCount, holderValue, permitWaiter)
	command := f.encodeWithScript(req, usualRules, wire.NoEviction, unchanged)
	require.NoError(t, f.client.Do(t.Context(), command...).Err())
}
