package node

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// reply turns the answer of the server into a vote.
func (req *Request) reply(res Result, rules *Rules) Reply {
	if res.Err != nil {
		err, permanent := explain(res.Err)
		return Reply{Vote: quorum.Unknown, Sent: true, Err: err, Permanent: permanent}
	}
	reply, ok := noVote(res.Value, rules, req.TTL)
	if !ok {
		reply, ok = operations[req.Op].read(req, res.Value)
	}
	if !ok {
		reply = Reply{Vote: quorum.Unknown, Err: fmt.Errorf("%s: unexpected reply %v: is there a proxy that rewrites replies?", req.Op, res.Value)}
	}
	reply.Sent = true
	return reply
}

// noVote reads why a node does not vote, which all scripts say in the same way: see
// guard.lua, double.lua and kept.lua.
func noVote(said any, rules *Rules, ttl time.Duration) (reply Reply, ok bool) {
	if _, list := said.([]any); !list {
		return reply, false // as most replies, which should cost little
	}
	var why, cause string
	var ms, n uint64
	switch {
	case parts(said, &why, &ms, &n) && why == "config":
		return Reply{Vote: quorum.Unknown, Permanent: true, Err: fmt.Errorf("%w: other clients of this node list %d nodes, this one lists %d: give all the same list; to change the number, stop all clients and delete the key redlock:epoch on every node",
			ErrClientConfig, n, rules.N)}, true
	case parts(said, &why, &ms) && why == "long":
		most := time.Duration(ms) * time.Millisecond
		return Reply{Vote: quorum.Unknown, Permanent: true, MaxTTL: most, Err: TooLong(ttl, most)}, true
	case parts(said, &why, &ms) && why == "quarantine":
		left := time.Duration(ms) * time.Millisecond
		return Reply{Vote: quorum.Unknown, Left: left, Err: quarantineError{left, causeDataLoss}}, true
	case parts(said, &why, &ms, &cause) && why == "quarantine" && cause == "evicted":
		left := time.Duration(ms) * time.Millisecond
		return Reply{Vote: quorum.Unknown, Left: left, Err: quarantineError{left, causeEviction}}, true
	case parts(said, &why):
		reply, ok = noVotes[why]
	}
	return reply, ok
}

var noVotes = map[string]Reply{
	"resuming": {Vote: quorum.Unknown, Err: errResuming},
	"replica":  {Vote: quorum.Unknown, Err: ErrReplica, Permanent: true},
	"new":      {Vote: quorum.Unknown, Err: errNew},
	"evicted":  {Vote: quorum.Unknown, Err: errEvicted},
	"evicts":   {Vote: quorum.Unknown, Err: errEvicts, Permanent: true},
	"double":   {Vote: quorum.Unknown, Err: errDouble},
	"alone":    {Vote: quorum.Unknown, Err: errAlone},
	"behind":   {Vote: quorum.Unknown, Err: errBehind, Behind: true},
}

// parts reads a list that has just these parts.
func parts(said any, into ...any) bool {
	list, _ := said.([]any)
	if len(list) != len(into) {
		return false
	}
	for i, part := range list {
		n, ok := part.(int64)
		switch to := into[i].(type) {
		case *bool:
			*to, ok = n == 1, ok && (n == 0 || n == 1)
		case *int64:
			*to = n
		case *time.Duration: // a PTTL
			if n == -2 { // no such key
				n = 0
			}
			*to = time.Duration(n) * time.Millisecond
		case *[]any:
			*to, ok = part.([]any)
		case *[]int: // slots
			*to, ok = integers(part)
		case *string:
			*to, ok = part.(string)
		case *uint64: // written as text: it may be too large for the numbers of scripts
			digits, _ := part.(string)
			var err error
			*to, err = strconv.ParseUint(digits, 10, 64)
			ok = err == nil
		}
		if !ok {
			return false
		}
	}
	return true
}

// integers reads a list of numbers.
func integers(said any) (all []int, ok bool) {
	list, ok := said.([]any)
	for _, part := range list {
		n, isNumber := part.(int64)
		ok = ok && isNumber
		all = append(all, int(n))
	}
	return all, ok
}

// The readers of the operations. Each knows the answers of its own script: ok is false for
// any other.

func readDone(_ *Request, said any) (reply Reply, ok bool) {
	return Reply{Vote: granted(said == int64(1))}, said == int64(1) || said == int64(0)
}

func readGrant(_ *Request, said any) (reply Reply, ok bool) {
	if token, ok := said.(int64); ok {
		return Reply{Vote: quorum.Granted, Token: uint64(token)}, true
	}
	ok = parts(said, &reply.Left, &reply.Holder)
	reply.Vote = quorum.Refused
	return reply, ok
}

func readGrantOfAll(req *Request, said any) (reply Reply, ok bool) {
	if _, ok := said.(int64); ok {
		return readGrant(req, said)
	}
	var i int64 // of the key that another client has
	ok = parts(said, &reply.Left, &reply.Holder, &i) && 1 <= i && int(i) <= len(req.All)
	if ok {
		reply.Vote, reply.Key = quorum.Refused, req.All[i-1].Key
	}
	return reply, ok
}

func readExtend(_ *Request, said any) (reply Reply, ok bool) {
	switch said {
	case int64(1):
		return Reply{Vote: quorum.Granted}, true
	case int64(2):
		return Reply{Vote: quorum.Unknown, Repaired: true}, true
	}
	var emptied bool
	ok = parts(said, &reply.Left, &reply.Holder) || parts(said, &reply.Left, &reply.Holder, &emptied)
	reply.Vote = quorum.Refused
	if emptied {
		reply.State = Blank
	}
	return reply, ok
}

func readInspect(_ *Request, said any) (reply Reply, ok bool) {
	list, _ := said.([]any)
	if len(list) < 2 {
		return reply, false
	}
	ok = parts(list[:2], &reply.Left, &reply.Holder)
	reply.Vote = granted(list[0] != int64(-2)) // the PTTL of no key
	for _, reader := range list[2:] {
		value, text := reader.(string)
		reply.Readers, ok = append(reply.Readers, value), ok && text
	}
	return reply, ok
}

func readEnter(req *Request, said any) (reply Reply, ok bool) {
	ok = parts(said, &reply.Left, &reply.Holder, &reply.Now, &reply.First)
	reply.Vote = granted(reply.Holder == req.Value)
	return reply, ok
}

func readSlots(req *Request, said any) (reply Reply, ok bool) {
	ok = parts(said, &reply.Left, &reply.Free, &reply.Now, &reply.First)
	reply.Vote = granted(len(reply.Free) > 0)
	return reply, ok && req.hasSlots(reply.Free)
}

func readPoll(req *Request, said any) (reply Reply, ok bool) {
	var others, handed []any
	if !parts(said, &reply.Now, &reply.Token, &reply.Left, &reply.Holder, &reply.Free, &others, &handed) {
		return reply, false
	}
	for pair := range slices.Chunk(others, 2) {
		var p QueueEntry
		if !parts(pair, &p.Waiter, &p.Ticket) {
			return reply, false
		}
		reply.QueueEntries = append(reply.QueueEntries, p)
	}
	for pair := range slices.Chunk(handed, 2) {
		var e Entry
		if !parts(pair, &e.Key, &e.Value) {
			return reply, false
		}
		reply.Handed = append(reply.Handed, e)
	}
	reply.Vote = quorum.Granted
	return reply, req.hasSlots(reply.Free)
}

// hasSlots reports whether all these slots are among those that the request is about.
func (req *Request) hasSlots(slots []int) bool {
	return !slices.ContainsFunc(slots, func(slot int) bool { return slot < 0 || slot >= max(req.Slots, 1) })
}

func readMark(_ *Request, said any) (reply Reply, ok bool) {
	var ready bool
	ok = parts(said, &ready, &reply.Token, &reply.Now, &reply.MaxTTL, &reply.Left) || parts(said, &ready, &reply.Token, &reply.Now)
	reply.Vote = granted(ready)
	return reply, ok
}

// readEpoch reads the answers of watch.lua and admit.lua.
func readEpoch(_ *Request, said any) (reply Reply, ok bool) {
	var votes bool
	ok = parts(said, &reply.MaxTTL, &votes, &reply.Left)
	reply.Vote = granted(votes)
	return reply, ok
}

func readOldMaxTTL(_ *Request, said any) (reply Reply, ok bool) {
	ms, ok := said.(int64)
	return Reply{Vote: granted(ms > 0), MaxTTL: time.Duration(ms) * time.Millisecond}, ok
}

func readSurvey(_ *Request, said any) (reply Reply, ok bool) {
	ok = parts(said, &reply.Identity, (*string)(&reply.State), &reply.Now) ||
		parts(said, &reply.Identity, (*string)(&reply.State), &reply.Now, &reply.Key) ||
		parts(said, &reply.Identity, (*string)(&reply.State), &reply.Now, &reply.MaxTTL)
	reply.Vote = quorum.Granted
	return reply, ok
}

func readScan(_ *Request, said any) (reply Reply, ok bool) {
	list, _ := said.([]any)
	var cursor uint64
	if len(list) == 0 || !parts(list[:1], &cursor) {
		return reply, false
	}
	for _, part := range list[1:] {
		key, isText := part.(string)
		if !isText {
			return reply, false
		}
		reply.Keys = append(reply.Keys, key)
	}
	if reply.Vote = quorum.Granted; cursor != 0 {
		reply.State, reply.Key = More, text(list[0])
	}
	return reply, true
}

func granted(yes bool) quorum.Vote {
	if yes {
		return quorum.Granted
	}
	return quorum.Refused
}
