package wire_test

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// The holder is of Locker A. Nobody subscribes for Locker D.
var (
	holder      = valueOf("A", "w")
	ownEntry    = entryOf("B", "w") + ":text*2"
	laterEntry  = entryOf("B", "x")
	rivalEntry  = entryOf("C", "w")
	readerEntry = entryOf("C", "~")
	setEntry    = entryOf("C", "w") + "*2"
	deadEntry   = entryOf("D", "w")
)

func lockerID(letter string) string { return strings.Repeat(letter, protocol.LockerIDLength) }

func valueOf(locker, letter string) string {
	return lockerID(locker) + strings.Repeat(letter, protocol.StemLength+protocol.SuffixLength-protocol.LockerIDLength)
}

func entryOf(locker, letter string) string {
	return protocol.WaiterName(valueOf(locker, letter), time.Hour)
}

// ownTicket is the ticket that the polls give ownEntry.
const ownTicket = 1_800_000_000_000_000

// queued returns the command that puts an entry and its agent into the queue for good, so far behind ownTicket.
func queued(entry string, behind int64) string {
	_, value, _ := strings.Cut(entry, "|")
	return fmt.Sprintf("ZADD $queue %d %s -9e12 !%[2]s -9e12 @%s#0", ownTicket+behind, entry, value[:protocol.LockerIDLength])
}

// usualQueue is the state that the fast paths are made for.
var usualQueue = []string{queued(ownEntry, 0), queued(rivalEntry, 1)}

// queueStates has the commands that lead to each state of the queue and of the key.
var queueStates = map[string][]string{
	"usual":            usualQueue,
	"empty":            {},
	"alone":            {queued(ownEntry, 0)},
	"second":           {queued(rivalEntry, -1), queued(ownEntry, 0)},
	"third":            {queued(rivalEntry, -2), queued(deadEntry, -1), queued(ownEntry, 0)},
	"not stored yet":   {queued(rivalEntry, 1)},
	"late ticket":      {queued(rivalEntry, 1), queued(ownEntry, 2)},
	"equal tickets":    {queued(ownEntry, 0), queued(rivalEntry, 0)},
	"two of a Locker":  {queued(ownEntry, 0), queued(laterEntry, 1), queued(rivalEntry, 2)},
	"three of one":     {queued(ownEntry, 0), queued(laterEntry, 1), queued(entryOf("B", "y"), 2), queued(setEntry, protocol.WatcherTicketOffset)},
	"behind a reader":  {queued(readerEntry, -2), queued(deadEntry, -1), queued(ownEntry, 0)},
	"before a reader":  {queued(ownEntry, 0), queued(readerEntry, 1), queued(deadEntry, 2)},
	"behind a set":     {queued(setEntry, -1), queued(ownEntry, 0)},
	"before a set":     {queued(ownEntry, 0), queued(setEntry, 1)},
	"only a watcher":   {queued(setEntry, protocol.WatcherTicketOffset)},
	"before a watcher": {queued(ownEntry, 0), queued(setEntry, protocol.WatcherTicketOffset)},
	"behind the dead":  {queued(deadEntry, -1), queued(ownEntry, 0)},
	"without an agent": {queued(ownEntry, 0), "ZREM $queue @" + lockerID("B") + "#0"},
	"only an agent":    {queued(ownEntry, 0), "ZREM $queue " + ownEntry + " !" + ownEntry},
	"lapsed entry":     {queued(ownEntry, 0), queued(rivalEntry, -1), "ZADD $queue -1 !" + rivalEntry},
	"lapsed agent":     {queued(ownEntry, 0), "ZADD $queue -1 @" + lockerID("B") + "#0"},
	"another type":     {"SET $queue x"},
	"free":             {queued(ownEntry, 0), "DEL k"},
	"readers":          {queued(ownEntry, 0), "SET k " + protocol.ReadersMarker},
	"handed over":      {queued(ownEntry, 0), "SET k " + valueOf("B", "w") + "suffix"},
	"other readers":    {queued(ownEntry, 0), "SET k " + protocol.ReadersMarkerIn("other:")},
	"barrier":          {queued(ownEntry, 0), "SET k " + protocol.BarrierMarker},
	"no expiry":        {queued(ownEntry, 0), "PERSIST k"},
	"long lock":        {queued(ownEntry, 0), "ZADD redlock:long $token 1:k" + holder},
	"full":             {queued(ownEntry, 0), "CONFIG SET maxmemory 1"},
}

// queueRequests returns the requests that the fast paths serve with usualQueue, and similar ones that they do not.
func (b fastPathBed) queueRequests() (served, others []protocol.Request) {
	poll := func(entries ...protocol.QueueEntry) protocol.Request {
		return protocol.Poll{Key: "k", LockerID: lockerID("B"), Entries: entries, WakeOthers: true}.Request()
	}
	stored := func(entry string) protocol.QueueEntry {
		return protocol.QueueEntry{Waiter: entry, Ticket: ownTicket, Live: time.Hour}
	}
	pass := func(successor, suffix string) protocol.Request {
		return protocol.Pass{Key: "k", Value: holder, Successor: successor, Suffix: suffix, ProposedToken: b.token()}.Request()
	}
	served = []protocol.Request{
		poll(stored(ownEntry)), poll(protocol.QueueEntry{Waiter: ownEntry}), poll(),
		pass("", "suffix00"), pass(ownEntry, "suffix00"), pass(laterEntry, "suffix00"),
	}
	others = []protocol.Request{
		poll(stored(ownEntry), stored(laterEntry)), poll(stored(entryOf("B", "~"))),
		pass(ownEntry, ""), pass(rivalEntry, "suffix00"), pass(entryOf("B", "~"), "suffix00"),
	}
	return served, others
}

// queueBed is a fastPathBed that also shows the queue and the messages.
type queueBed struct {
	fastPathBed
	messages *redis.PubSub
}

func newQueueBed(t *testing.T) queueBed {
	b := queueBed{fastPathBed: newFastPathBed(t)}
	b.messages = b.client.Subscribe(t.Context())
	t.Cleanup(func() { _ = b.messages.Close() })
	for _, locker := range []string{"A", "B", "C"} {
		want(t, "error", b.messages.Subscribe(t.Context(), keyspace.Channel(lockerID(locker))), nil)
		_, err := b.messages.Receive(t.Context())
		want(t, "error", err, nil)
	}
	return b
}

// timeInMessage matches the first part of a message.
var timeInMessage = regexp.MustCompile(`^16:\d{16}`)

// effects runs the setup and then a request. It describes the reply, the data afterwards and the messages, without times.
func (b queueBed) effects(setup []string, req *protocol.Request, command []any) string {
	ctx := b.Context()
	queue := keyspace.Queue(req.Key)
	if req.Slots > 0 {
		queue = keyspace.SemaphoreQueue(keyspace.Family(req.Key))
	}
	lines := []string{"SET $key " + holder + " EX 600"}
	for _, line := range setup {
		lines = append(lines, strings.ReplaceAll(line, "$queue", queue))
	}
	pipe := b.setUp(req.Key, lines)
	result := pipe.Do(ctx, command...)
	pipe.ConfigSet(ctx, "maxmemory", "0")
	value := pipe.Get(ctx, req.Key)
	left := pipe.PTTL(ctx, req.Key)
	keyCount := pipe.DBSize(ctx)
	counter := pipe.ZScore(ctx, keyspace.Counters, keyspace.CounterMember(req.Key))
	queueLeft := pipe.PTTL(ctx, queue)
	longLockCount := pipe.ZCard(ctx, "redlock:long")
	members := pipe.ZRangeWithScores(ctx, queue, 0, -1)
	pipe.Publish(ctx, keyspace.Channel(lockerID("A")), "end")
	_, _ = pipe.Exec(ctx) // Errors are among the effects.

	text := fmt.Sprintf("reply %s\nholder %q for %v, %d keys, counter %.0f, queue expires %t\n", describeReply(req, result),
		value.Val(), left.Val().Round(10*time.Minute), keyCount.Val(), counter.Val(), queueLeft.Val() > 0)
	text += fmt.Sprintf("%d long locks\n", longLockCount.Val())
	for _, member := range members.Val() {
		if member.Score < 0 {
			lapsesIn := time.UnixMilli(int64(-member.Score)).Sub(b.began)
			unconfirmedShare := member.Score - math.Floor(member.Score) // unconfirmed.lua keeps a count there.
			text += fmt.Sprintf("%s lapses in %v; %v\n", member.Member, lapsesIn.Round(10*time.Minute), unconfirmedShare)
		} else {
			text += fmt.Sprintf("%s has ticket %.0f\n", member.Member, member.Score)
		}
	}
	for {
		message, err := b.messages.ReceiveMessage(ctx)
		if err != nil {
			b.Fatal(err)
		}
		if message.Payload == "end" {
			return text
		}
		text += fmt.Sprintln(message.Channel, timeInMessage.ReplaceAllString(message.Payload, "time"))
	}
}

func describeReply(req *protocol.Request, result *redis.Cmd) string {
	if result.Err() != nil {
		return strings.Fields(result.Err().Error())[0]
	}
	reply := wire.ParseReply(req, wire.Result{Value: result.Val()}, &protocol.Rules{})
	return fmt.Sprint(reply.Vote, reply.Err != nil, reply.Now > 0, reply.Left.Round(10*time.Minute), reply.Token,
		reply.Holder, reply.Free, reply.QueueEntries, reply.Handed)
}

// command returns the command of a request, with a script that edit has changed.
func (b queueBed) command(req *protocol.Request, rules protocol.Rules, eviction wire.EvictionState, edit func(string) string) []any {
	var encoder wire.Encoder
	encoder.Configure(rules, 2*time.Hour, eviction)
	command := encoder.Encode([]*protocol.Request{req}, true, wire.NoReceipt)
	command[0] = "evalsha"
	command[1] = b.client.ScriptLoad(b.Context(), edit(command[1].(string))).Val()
	return command
}

var fastPathCall = regexp.MustCompile(`= (poll|pass|pass_permit)_fast\(.*`)

func unchanged(source string) string       { return source }
func withoutFastPath(source string) string { return fastPathCall.ReplaceAllString(source, "= nil") }

func onlyFastPath(source string) string {
	return source[:strings.LastIndex(source, wire.FastPathEnd)] + wire.FastPathEnd + wire.ScriptEnd
}

var usualRules = protocol.Rules{N: 1, Guard: true, Fencing: true}

// compare checks that a request has the same effects without the fast path, in each of the states.
func (b queueBed) compare(req *protocol.Request, rules protocol.Rules, eviction wire.EvictionState, states map[string][]string) {
	fast := b.command(req, rules, eviction, unchanged)
	general := b.command(req, rules, eviction, withoutFastPath)
	want(b.T, "the scripts differ", fast[1] != general[1], true)
	for state, setup := range states {
		want(b.T, fmt.Sprintf("%v; %s", fast[2:], state), b.effects(setup, req, fast), b.effects(setup, req, general))
	}
}

// The fast paths of a poll and of a hand-over may only save time.
func TestFastPathsOfQueues(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	served, others := b.queueRequests()
	for _, req := range append(served, others...) {
		b.compare(&req, usualRules, wire.NoEviction, queueStates)
	}
	statesOfServer := make(map[string][]string)
	for state, setup := range serverStates {
		statesOfServer[state] = append(slices.Clone(usualQueue), setup)
	}
	usual := map[string][]string{"usual": usualQueue}
	for _, req := range []*protocol.Request{&served[0], &served[3]} {
		b.compare(req, usualRules, wire.NoEviction, statesOfServer)
		b.compare(req, usualRules, wire.HasEvicted, usual)
		b.compare(req, protocol.Rules{N: 1}, wire.NoEviction, usual)
		b.compare(req, protocol.Rules{N: 1, Guard: true, Sentinel: true, Lag: time.Hour}, wire.NoEviction, usual)
	}
}

// A fast path that never applies would pass TestFastPathsOfQueues.
func TestFastPathsOfQueuesServeTheUsualCase(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	served, _ := b.queueRequests()
	for _, req := range served {
		fast := b.command(&req, usualRules, wire.NoEviction, onlyFastPath)
		general := b.command(&req, usualRules, wire.NoEviction, withoutFastPath)
		want(t, fmt.Sprint(fast[2:]), b.effects(usualQueue, &req, fast), b.effects(usualQueue, &req, general))
	}
}
