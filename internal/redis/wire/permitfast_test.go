package wire_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// The semaphore has ten permits. Locker A holds the last, and hands it over to Locker B.
const lastPermit = "{s}:permit:9"

var (
	permitWaiter = entryOf("B", "w") + "#10:text*2#0"
	permitRival  = entryOf("C", "w") + "#10"
)

// inLine returns the commands that queue the entries in this order for good, each with its agent.
func inLine(entries ...string) (commands []string) {
	for i, entry := range entries {
		_, value, _ := strings.Cut(entry, "|")
		agent := fmt.Sprintf("@%s#%d", protocol.LockerIDOf(value), protocol.SlotCount(value))
		commands = append(commands, fmt.Sprintf("ZADD $queue %d %s -9e12 !%[2]s -9e12 %s", ownTicket+int64(i), entry, agent))
	}
	return commands
}

// waitersOf returns so many entries of one Locker.
func waitersOf(locker string, count int) (entries []string) {
	for i := range count {
		entries = append(entries, fmt.Sprintf("%s%d#10", entryOf(locker, "n"), i))
	}
	return entries
}

// usualPermitQueue is the state that the fast path is made for.
var usualPermitQueue = inLine(permitRival, permitWaiter)

// permitQueueStates returns the commands that lead to each state of the queue and of the key.
func permitQueueStates() map[string][]string {
	usualWith := func(commands ...string) []string { return slices.Concat(usualPermitQueue, commands) }
	agent := "@" + lockerID("B") + "#10"
	giver := "@" + lockerID("A") + "#10"
	withUnconfirmed := func(count float64) string { return fmt.Sprintf("ZADD $queue %.10f %s", -4e12+count/1024, agent) }
	states := map[string][]string{
		"usual":              usualPermitQueue,
		"empty":              {},
		"alone":              inLine(permitWaiter),
		"first":              inLine(permitWaiter, permitRival),
		"many of its own":    inLine(append(waitersOf("B", 45), permitRival)...),
		"only its own":       inLine(waitersOf("B", 40)...),
		"the last to be met": inLine(append(waitersOf("C", 32), waitersOf("B", 1)...)...),
		"too far back":       inLine(append(waitersOf("C", 33), waitersOf("B", 1)[0], permitWaiter)...),
		"behind the dead":    inLine(entryOf("D", "w")+"#10", permitWaiter),
		"before a watcher":   append(inLine(permitWaiter), queued(permitRival+"*2", protocol.WatcherTicketOffset)),
		"without an agent":   usualWith("ZREM $queue " + agent),
		"only an agent":      usualWith("ZREM $queue " + permitWaiter + " !" + permitWaiter),
		"four unconfirmed":   usualWith(withUnconfirmed(4)),
		"eight unconfirmed":  usualWith(withUnconfirmed(8)),
		"unconfirmed giver":  usualWith(strings.Replace(withUnconfirmed(8), agent, giver, 1)),
		"lapsed entry":       usualWith("ZADD $queue -1 !" + permitRival),
		"lapsed own entry":   usualWith("ZADD $queue -1 !" + permitWaiter),
		"lapsed agent":       usualWith("ZADD $queue -1 " + agent),
		"another type":       {"SET $queue x"},
		"free":               usualWith("DEL $key"),
		"another's":          usualWith("SET $key other"),
		"barrier":            usualWith("SET $key " + protocol.BarrierMarker),
		"long lock":          usualWith(fmt.Sprintf("ZADD redlock:long $token %d:$key%s", len(lastPermit), holder)),
		"counter ahead":      usualWith("ZADD redlock:tokens 9e15 " + keyspace.CounterMember(lastPermit)),
		"full":               usualWith("CONFIG SET maxmemory 1"),
	}
	for _, mark := range []string{"", "#9", "#11", "#010", "#10*2"} {
		states["own entry with "+mark] = inLine(entryOf("B", "x")+mark, permitRival, permitWaiter)
		states["rival with "+mark] = inLine(entryOf("C", "x")+mark, permitWaiter, permitRival)
	}
	return states
}

func (b queueBed) passPermit(key string, slots int, value, successor string) *protocol.Request {
	pass := protocol.Pass{Key: key, Value: value, Successor: successor, Suffix: "suffix00", ProposedToken: b.token(), SlotCount: slots}
	return new(pass.Request())
}

// The fast path of a permit's hand-over may only save time.
func TestFastPathOfPermits(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	for _, successor := range []string{permitWaiter, "", entryOf("B", "x") + "#010", entryOf("D", "w") + "#10"} {
		b.compare(b.passPermit(lastPermit, 10, holder, successor), usualRules, wire.NoEviction, permitQueueStates())
	}

	req := b.passPermit(lastPermit, 10, holder, permitWaiter)
	statesOfServer := make(map[string][]string)
	for state, setup := range serverStates {
		statesOfServer[state] = append(slices.Clone(usualPermitQueue), setup)
	}
	b.compare(req, usualRules, wire.NoEviction, statesOfServer)
	usual := map[string][]string{"usual": usualPermitQueue}
	b.compare(req, usualRules, wire.HasEvicted, usual)
	b.compare(req, protocol.Rules{N: 1}, wire.NoEviction, usual)
	b.compare(b.passPermit("{s}:permit:10", 10, holder, permitWaiter), usualRules, wire.NoEviction, usual)
	withoutSuffix := protocol.Pass{Key: lastPermit, Value: holder, Successor: permitWaiter, ProposedToken: b.token(), SlotCount: 10}
	b.compare(new(withoutSuffix.Request()), usualRules, wire.NoEviction, usual)

	// A Locker gets any number of its own permits, and that of a semaphore with one permit.
	ownValue := valueOf("B", "h")
	toItself := map[string][]string{}
	for _, state := range []string{"usual", "eight unconfirmed"} {
		toItself[state] = append(permitQueueStates()[state], "SET $key "+ownValue)
	}
	b.compare(b.passPermit(lastPermit, 10, ownValue, permitWaiter), usualRules, wire.NoEviction, toItself)
	onlyPermit := map[string][]string{"usual": inLine(entryOf("B", "w") + "#1")}
	b.compare(b.passPermit(permit, 1, holder, ""), usualRules, wire.NoEviction, onlyPermit)
}

// A fast path that never applies would pass TestFastPathOfPermits.
func TestFastPathOfPermitsServesTheUsualCase(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	for _, successor := range []string{permitWaiter, ""} {
		req := b.passPermit(lastPermit, 10, holder, successor)
		fast := b.command(req, usualRules, wire.NoEviction, onlyFastPath)
		general := b.command(req, usualRules, wire.NoEviction, withoutFastPath)
		for _, state := range []string{"usual", "many of its own", "too far back", "four unconfirmed"} {
			setup := permitQueueStates()[state]
			want(t, fmt.Sprint(fast[2:], state), b.effects(setup, req, fast), b.effects(setup, req, general))
		}
	}
}

// The cap depends on the time, so TestFastPathOfPermits cannot compare it.
func TestFastPathOfPermitsCapsTheToken(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	pass := protocol.Pass{Key: lastPermit, Value: holder, Successor: permitWaiter, Suffix: "suffix00", ProposedToken: 2 * b.token(), SlotCount: 10}
	req := new(pass.Request())
	b.effects(usualPermitQueue, req, b.command(req, usualRules, wire.NoEviction, onlyFastPath))
	counter := b.client.ZScore(t.Context(), keyspace.Counters, keyspace.CounterMember(lastPermit)).Val()
	want(t, "counter", b.describeNumber(int64(counter)), "at the cap")
}

// A search for the slot's number that began anew at each digit would block the server for minutes, and so time out.
func TestPermitWithANameOfManyDigits(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	req := b.passPermit(strings.Repeat("1", 128<<10)+lastPermit, 10, holder, permitWaiter)
	command := b.command(req, usualRules, wire.NoEviction, unchanged)
	want(t, "error", b.client.Do(t.Context(), command...).Err(), nil)
}
