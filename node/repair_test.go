package node

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// R12: a value is repaired only under the guard.
func TestRepair(t *testing.T) {
	t.Parallel()
	repair := extend("k", "mine", ttl)
	repair.Repair = true
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		for _, rules := range []Rules{{}, {Fencing: true}} {
			reply := vote(t, ruled(t, k, n, rules), repair, quorum.Unknown)
			want(t, "repaired", reply.Repaired, false)
			want(t, "stored", stored(t, n, "k"), "")
		}
		blank := guarded(t, k, n, time.Minute)
		want(t, "repaired", mute(t, blank, n, repair, errNew).Repaired, false)
		want(t, "stored", stored(t, n, "k"), "")
		eventually(t, "its quarantine begins", func() bool { ask(t, blank, repair); return stored(t, n, EpochKey) != "" })
		blank.Close()
		do(t, n, "FLUSHALL")

		r := vouched(t, k, n, time.Minute)
		repair := repair
		repair.Token = nodeTime(t, n) + 17
		reply := vote(t, r, repair, quorum.Unknown)
		want(t, "repaired", reply.Repaired, true)
		want(t, "error", reply.Err, nil)
		want(t, "stored", stored(t, n, "k"), "mine")
		if left := pttl(t, n, "k"); left <= ttl-patience || left > ttl {
			t.Errorf("left: %v", left)
		}
		want(t, "counter", vote(t, r, Request{Op: Mark}, quorum.Granted).Token, repair.Token)
		vote(t, r, repair, quorum.Granted) // only from the next round on
		vote(t, r, release("k", "mine", ttl), quorum.Granted)

		vote(t, r, acquire("k", "theirs", ttl), quorum.Granted)
		want(t, "holder", vote(t, r, repair, quorum.Refused).Holder, "theirs")
		want(t, "stored", stored(t, n, "k"), "theirs")
		long := repair
		long.Key, long.TTL = "k2", time.Minute+1
		mute(t, r, n, long, ErrConfig)
		nothingPending(t, r)
	})
}

// A batch is repeated because the node has forgotten the scripts. It finds a value that
// the first try has repaired. That must not count in this round.
func TestRepairInARerun(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := vouched(t, k, n, time.Minute)
		do(t, n, "SCRIPT", "FLUSH")
		do(t, n, "SCRIPT", "LOAD", operations[Extend].source)
		repair := extend("k", "mine", ttl)
		repair.Repair = true
		batch := []*call{{req: Request{Op: Inspect, Key: "k"}}, {req: repair}}
		for _, c := range batch {
			c.queued = time.Now()
		}
		w, resign := actAsWorker(t, r)
		defer resign()
		results, err := w.exchange(r, batch)
		if err != nil {
			t.Fatal(err)
		}
		want(t, "stored", stored(t, n, "k"), "mine")
		want(t, "repaired", batch[1].req.reply(results[1], &r.rules).Repaired, true)
	})
}

// Resume: one value replaces another.
func TestResume(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := vouched(t, k, n, time.Minute)
		old := vote(t, r, acquire("k", "old", 30*time.Second), quorum.Granted).Token
		want(t, "holder", vote(t, r, resume("k", "new", "wrong", ttl), quorum.Refused).Holder, "old")
		unharmed(t, k, n, "k", "old", 30*time.Second)
		token := vote(t, r, resume("k", "new", "old", ttl), quorum.Granted).Token
		if left := pttl(t, n, "k"); token <= old || stored(t, n, "k") != "new" || left <= 30*time.Second || left > ttl {
			t.Errorf("token %d after %d, %q for %v", token, old, stored(t, n, "k"), left)
		}
		vote(t, r, resume("k", "new", "old", ttl), quorum.Granted) // R6
		vote(t, r, extend("k", "old", ttl), quorum.Refused)
		vote(t, r, resume("k", "third", "old", ttl), quorum.Unknown) // the first may still fail
		want(t, "stored", stored(t, n, "k"), "new")

		back := release("k", "new", ttl)
		back.Other = "old"
		do(t, n, "PEXPIRE", "k", 30_000)
		vote(t, r, back, quorum.Granted)
		unharmed(t, k, n, "k", "old", 30*time.Second)
		vote(t, r, resume("k", "new", "old", ttl), quorum.Granted)
		vote(t, r, release("k", "old", ttl), quorum.Refused)
		want(t, "holder", vote(t, r, resume("k", "third", "old", ttl), quorum.Refused).Holder, "new")
		vote(t, r, back, quorum.Granted)
		want(t, "stored, when the old value was released meanwhile", stored(t, n, "k"), "")
		vote(t, r, back, quorum.Refused)
		want(t, "holder", vote(t, r, resume("k", "new", "old", ttl), quorum.Refused).Holder, "")
		want(t, "stored", stored(t, n, "k"), "")

		do(t, n, "SET", "k", "old") // by another program, for ever
		vote(t, r, resume("k", "new", "old", ttl), quorum.Granted)
		vote(t, r, back, quorum.Granted)
		unharmed(t, k, n, "k", "old", ttl)
		nothingPending(t, r)
	})
}

// A Resume is rolled back in the last millisecond of the old value, where PTTL is 0. That
// must not spoil the releases that share its command. Only a real server has such a moment.
func TestPutBackInTheLastMillisecond(t *testing.T) {
	t.Parallel()
	n, client := process(t)
	r := open(t, client, ample)
	back := release("k", "new", ttl)
	back.Other = "old"
	for range 300 {
		do(t, n, "MSET", "k", "old", "beside", "v")
		do(t, n, "PEXPIRE", "k", ttl.Milliseconds())
		vote(t, r, resume("k", "new", "old", ttl), quorum.Granted)
		do(t, n, "PEXPIRE", QueueKey("k")+":old", 1)
		for _, ch := range together(t, r, release("beside", "v", ttl), back) {
			reply := await(t, ch)
			want(t, "error", reply.Err, nil)
			want(t, "vote", reply.Vote, quorum.Granted)
		}
	}
}
