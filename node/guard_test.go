package node

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// R9 and R10: when a node votes, on embedded and on real nodes.

const fleetTTL = 2 * time.Second // a MaxTTL that tests wait for: long enough for several steps on a busy machine

// ruled makes another node for the same server, with these rules.
func ruled(t *testing.T, k kind, n *redlocktest.Node, rules Rules) *Redis {
	t.Helper()
	client := redis.NewClient(n.Options())
	t.Cleanup(func() { _ = client.Close() })
	r := New(client, Options{Timeout: k.timeout, Rules: rules})
	t.Cleanup(r.Close)
	return r
}

// guarded is ruled with guard and fencing.
func guarded(t *testing.T, k kind, n *redlocktest.Node, maxTTL time.Duration) *Redis {
	t.Helper()
	return ruled(t, k, n, Rules{Guard: true, MaxTTL: maxTTL, N: 3, Fencing: true})
}

// vouched is a guarded node that votes.
func vouched(t *testing.T, k kind, n *redlocktest.Node, maxTTL time.Duration) *Redis {
	t.Helper()
	r := guarded(t, k, n, maxTTL)
	vouchFor(t, r)
	return r
}

func vouchFor(t *testing.T, r *Redis) {
	t.Helper()
	survey := vote(t, r, Request{Op: Survey, Other: "*"}, quorum.Granted)
	want(t, "state", survey.State, Blank)
	vote(t, r, Request{Op: Vouch, Other: survey.Identity, Token: 1}, quorum.Granted)
}

// grants reports whether the node grants a lock. If it is behind, it is settled for the next time.
func grants(t *testing.T, r *Redis) bool {
	t.Helper()
	reply := ask(t, r, acquire("k", newValue(), time.Millisecond))
	if reply.Behind {
		ask(t, r, SettleAbove(0, ask(t, r, SurveyFor("*")).Now))
	}
	return reply.Vote == quorum.Granted
}

// onBoth runs f on an embedded and on a real node with this option.
func onBoth(t *testing.T, opt redlocktest.Option, f func(t *testing.T, k kind, n *redlocktest.Node)) {
	for _, k := range kinds {
		if k.bubble {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			if k.real {
				redlocktest.RequireServer(t)
			}
			f(t, k, redlocktest.New(t, 1, append([]redlocktest.Option{opt}, k.opts...)...).Node(0))
		})
	}
}

func proposing(key, value string, token uint64) Request {
	return Request{Op: Acquire, Key: key, Value: value, TTL: fleetTTL, Token: token}
}

// mute checks that the node does not vote, for this reason, and that no key is set. The
// quarantine of a new node may have started a moment before, by the watch or by a new
// connection.
func mute(t *testing.T, r *Redis, n *redlocktest.Node, req Request, why error) Reply {
	t.Helper()
	reply := vote(t, r, req, quorum.Unknown)
	admitted := why == errNew && errors.Is(reply.Err, ErrQuarantine)
	if !(errors.Is(reply.Err, why) || admitted) || reply.Token != 0 {
		t.Fatalf("token %d, error %v, want %v", reply.Token, reply.Err, why)
	}
	want(t, "stored", stored(t, n, req.Key), "")
	return reply
}

// From a new node to a vote.
func TestGuard(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r, other := guarded(t, k, n, fleetTTL), guarded(t, k, n, fleetTTL)
		for _, r := range []*Redis{r, other} {
			if err := r.Check(plain(t)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(4 * r.watchEvery())
		want(t, "epoch before anybody wants a lock", stored(t, n, EpochKey), "")
		blank := vote(t, r, Request{Op: Mark}, quorum.Refused)
		vote(t, r, Request{Op: Settle, Token: 1, Other: fmt.Sprint(blank.Now)}, quorum.Refused)
		want(t, "epoch of a node that was never admitted", stored(t, n, EpochKey), "")

		began := time.Now()
		mute(t, r, n, proposing("k", "a", 0), errNew)
		reply := mute(t, r, n, proposing("k", "b", 0), ErrQuarantine)
		if reply.Left <= 0 || reply.Left > fleetTTL || (k.bubble && reply.Left != fleetTTL) {
			t.Errorf("left: %v", reply.Left)
		}
		if !strings.Contains(reply.Err.Error(), reply.Left.String()) || reply.Permanent || reply.Behind {
			t.Errorf("%+v", reply)
		}
		mute(t, other, n, proposing("k", "c", 0), ErrQuarantine)
		early := vote(t, r, Request{Op: Mark}, quorum.Refused)
		settle := func(floor, read uint64) Request {
			return Request{Op: Settle, Token: floor, Other: strconv.FormatUint(read, 10)}
		}
		vote(t, r, settle(1, early.Now), quorum.Refused)

		for {
			reply := ask(t, r, proposing("k", "d", 0))
			if reply.Behind {
				want(t, "error", reply.Err, errBehind)
				break
			}
			if !errors.Is(reply.Err, ErrQuarantine) {
				t.Fatalf("%+v", reply)
			}
			time.Sleep(min(reply.Left, 20*time.Millisecond))
		}
		if took := time.Since(began); took < fleetTTL*99/100 { // the node counts by its wall clock, which may be adjusted
			t.Errorf("out of quarantine after %v", took)
		}

		// A floor that was read before the end of the quarantine is refused.
		vote(t, r, settle(1, early.Now), quorum.Refused)
		want(t, "behind", ask(t, r, proposing("k", "e", 0)).Behind, true)
		mark := vote(t, r, Request{Op: Mark}, quorum.Refused)
		floor := mark.Now + 30_000_001
		vote(t, r, settle(floor, mark.Now), quorum.Granted)
		want(t, "mark of its floor", vote(t, r, Request{Op: Mark}, quorum.Granted).Token, floor)
		want(t, "token", vote(t, r, proposing("k", "f", mark.Now), quorum.Granted).Token, floor+1)
		vote(t, r, settle(floor+1000, mark.Now), quorum.Granted) // it was
		want(t, "token of another counter", vote(t, other, proposing("k2", "f", mark.Now), quorum.Granted).Token, floor+1)
		want(t, "mark", vote(t, r, Request{Op: Mark}, quorum.Granted).Token, floor+1)
	})
}

// Clients with different settings.
func TestGuardConfig(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := vouched(t, k, n, 10*time.Second)
		reply := mute(t, r, n, acquire("k", "mine", 10*time.Second+1), ErrConfig)
		want(t, "permanent", reply.Permanent, true)
		vote(t, r, acquire("k", "mine", 10*time.Second), quorum.Granted)
		vote(t, r, release("k", "mine", time.Second), quorum.Granted)
		for _, own := range []time.Duration{5 * time.Second, 20 * time.Second} { // the node's counts, not the client's
			other := guarded(t, k, n, own)
			vote(t, other, acquire("k", "mine", 10*time.Second), quorum.Granted)
			vote(t, other, release("k", "mine", time.Second), quorum.Granted)
			want(t, "what the node allows", mute(t, other, n, acquire("k", "mine", 11*time.Second), ErrConfig).MaxTTL, 10*time.Second)
			want(t, "what the client has heard", other.MaxTTL(), 10*time.Second)
		}
		other := ruled(t, k, n, Rules{Guard: true, MaxTTL: 10 * time.Second, N: 5})
		reply = mute(t, other, n, acquire("k", "mine", time.Second), ErrConfig)
		want(t, "permanent", reply.Permanent, true)
		for _, err := range []error{other.Check(plain(t)), reply.Err} {
			if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "list 3 nodes, this one lists 5") {
				t.Error(err)
			}
		}
		vote(t, r, acquire("k", "mine", time.Second), quorum.Granted)
	})
}

// A node gets other data while a connection to it is open.
func TestGuardConfigLater(t *testing.T) {
	t.Parallel()
	for _, rules := range []Rules{
		{Guard: true, MaxTTL: time.Second / 2, N: 3},
		{Guard: true, MaxTTL: 10 * time.Second, N: 5},
	} {
		onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
			r := ruled(t, k, n, Rules{Guard: true, MaxTTL: 10 * time.Second, N: 3})
			other := ruled(t, k, n, rules)
			for _, r := range []*Redis{r, other} { // the watch must not be first
				r.mu.Lock()
				r.watcher.Stop()
				r.mu.Unlock()
			}
			vouchFor(t, r)
			vote(t, r, acquire("k", "mine", time.Second), quorum.Granted)
			do(t, n, "FLUSHALL")
			vouchFor(t, other)
			mute(t, r, n, acquire("k", "mine", time.Second), ErrConfig)
		})
	}
}

// A flushed node is the same server, but has forgotten everything.
func TestGuardAfterFlush(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := vouched(t, k, n, fleetTTL)
		vote(t, r, proposing("k", "mine", 0), quorum.Granted)
		do(t, n, "FLUSHALL")
		mute(t, r, n, proposing("k", "theirs", 0), errNew)
		mute(t, r, n, proposing("k", "theirs", 0), ErrQuarantine)

		// This is noticed even while nobody uses the node, by clients that know that it
		// is part of a fleet.
		do(t, n, "FLUSHALL")
		eventually(t, "the idle node is admitted", func() bool { return stored(t, n, EpochKey) != "" })
		mute(t, r, n, proposing("k", "theirs", 0), ErrQuarantine)
		eventually(t, "the quarantine ends", func() bool { return ask(t, r, proposing("k", "x", 0)).Behind })
	})
}

// A node that restarted, with and without its data.
func TestGuardAfterRestart(t *testing.T) {
	t.Parallel()
	for _, p := range []redlocktest.Persistence{redlocktest.None, redlocktest.Always} {
		t.Run(p.String(), func(t *testing.T) {
			onBoth(t, redlocktest.Persist(p), func(t *testing.T, k kind, n *redlocktest.Node) {
				r := vouched(t, k, n, fleetTTL)
				ahead := nodeTime(t, n) + 20_000_000
				grant := vote(t, r, Request{Op: Acquire, Key: "k", Value: "mine", TTL: fleetTTL, Token: ahead}, quorum.Granted)
				want(t, "token", grant.Token, ahead)
				began := time.Now()
				if err := n.Restart(); err != nil {
					t.Fatal(err)
				}
				// An idle node starts its quarantine by itself. Otherwise the first
				// request would start it.
				eventually(t, "in quarantine", func() bool {
					reply := ask(t, r, proposing("k2", "theirs", 0))
					want(t, "vote", reply.Vote, quorum.Unknown)
					return errors.Is(reply.Err, ErrQuarantine)
				})
				repair := extend("k", "mine", fleetTTL)
				repair.Repair = true
				if p == redlocktest.Always { // what is there counts
					vote(t, r, extend("k", "mine", fleetTTL), quorum.Granted)
					vote(t, r, repair, quorum.Granted)
					reply := vote(t, r, resume("k", "new", "mine", fleetTTL), quorum.Unknown)
					want(t, "quarantine", errors.Is(reply.Err, ErrQuarantine), true)
					want(t, "stored", stored(t, n, "k"), "mine")
				} else {
					vote(t, r, extend("k", "mine", fleetTTL), quorum.Refused)
					want(t, "repaired", mute(t, r, n, repair, ErrQuarantine).Repaired, false)
				}
				eventually(t, "the quarantine ends", func() bool { return ask(t, r, proposing("k2", "theirs", 0)).Behind })
				if took := time.Since(began); took < fleetTTL {
					t.Errorf("after %v", took)
				}
				if p == redlocktest.None {
					want(t, "repaired", mute(t, r, n, repair, errBehind).Repaired, false)
				}
				mark := vote(t, r, Request{Op: Mark}, quorum.Refused)
				want(t, "mark", mark.Token, map[bool]uint64{true: ahead, false: 0}[p == redlocktest.Always])
				vote(t, r, Request{Op: Settle, Token: 1, Other: fmt.Sprint(mark.Now)}, quorum.Granted)
				eventually(t, "it is free", func() bool { return stored(t, n, "k") == "" })
				token := vote(t, r, proposing("k", "theirs", 5), quorum.Granted).Token
				if p == redlocktest.Always && token != ahead+1 || token <= mark.Now {
					t.Errorf("token %d after %d, settled at %d", token, ahead, mark.Now)
				}
			})
		})
	}
}

// A node that evicts keys cannot hold locks.
func TestGuardEviction(t *testing.T) {
	t.Parallel()
	n, _ := process(t)
	k := kinds[2]
	do(t, n, "CONFIG", "SET", "maxmemory", "100mb")
	for policy, fit := range map[string]bool{"noeviction": true, "allkeys-lru": false, "volatile-ttl": false} {
		do(t, n, "CONFIG", "SET", "maxmemory-policy", policy)
		err := guarded(t, k, n, time.Minute).Check(plain(t))
		if (err == nil) != fit || (!fit && (!errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), policy))) {
			t.Errorf("%s: %v", policy, err)
		}
		if !fit {
			reply := mute(t, guarded(t, k, n, time.Minute), n, proposing("k", "mine", 0), ErrConfig)
			want(t, "permanent", reply.Permanent, true)
		}
		if err := ruled(t, k, n, Rules{}).Check(plain(t)); err != nil {
			t.Errorf("%s, without the guard: %v", policy, err)
		}
	}
	do(t, n, "CONFIG", "SET", "maxmemory", "0", "maxmemory-policy", "allkeys-lru")
	if err := guarded(t, k, n, time.Minute).Check(plain(t)); err != nil {
		t.Errorf("without a limit: %v", err)
	}
}

// What Bootstrap finds and does.
func TestSurveyAndVouch(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := guarded(t, k, n, fleetTTL)
		state := func(r *Redis, pattern string) State {
			t.Helper()
			reply := vote(t, r, Request{Op: Survey, Other: pattern}, quorum.Granted)
			if len(reply.Identity) != 40 || reply.Now == 0 {
				t.Errorf("%+v", reply)
			}
			return reply.State
		}
		want(t, "state", state(r, "*"), Blank)
		do(t, n, "SET", "app:x", "1")
		want(t, "state, a key", state(r, "*"), Keys)
		want(t, "state, a key of another prefix", state(r, "lock:*"), Blank)
		if k.real { // an embedded node takes too long to write so many keys
			do(t, n, "EVAL", "for i = 1, 11000 do redis.call('SET', 'app:' .. i, '') end", 0)
			survey := Request{Op: Survey, Other: "lock:*"}
			reply := vote(t, r, survey, quorum.Granted)
			want(t, "state, many keys", reply.State, More)
			survey.Value = reply.Key
			want(t, "state, the other keys", vote(t, r, survey, quorum.Granted).State, Blank)
		}
		do(t, n, "FLUSHALL")
		do(t, n, "ZADD", CountersKey, "1", "1")
		want(t, "state, counters", state(r, "lock:*"), Keys)
		do(t, n, "FLUSHALL")

		identity := vote(t, r, Request{Op: Survey, Other: "*"}, quorum.Granted).Identity
		vote(t, r, Request{Op: Vouch, Other: strings.Repeat("0", 40), Token: 1}, quorum.Refused)
		want(t, "epoch", stored(t, n, EpochKey), "")
		vote(t, r, Request{Op: Vouch, Other: identity, Token: 1}, quorum.Granted)
		want(t, "state", state(r, "*"), Valid)
		vote(t, r, Request{Op: Vouch, Other: identity, Token: 2}, quorum.Refused)
		vote(t, r, proposing("k", "mine", 0), quorum.Granted)
		want(t, "state in use", state(r, "*"), Valid)

		do(t, n, "FLUSHALL")
		mute(t, r, n, proposing("k", "mine", 0), errNew)
		mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine)
		want(t, "state in quarantine", state(r, "*"), Epoch)
		epoch := stored(t, n, EpochKey)
		do(t, n, "DEL", EpochKey)
		want(t, "state, without its epoch", state(r, "*"), Blank)
		do(t, n, "SET", EpochKey, epoch)
		vote(t, r, Request{Op: Vouch, Other: identity, Token: 2}, quorum.Refused)
		eventually(t, "the quarantine ends", func() bool { return state(r, "*") == Valid })
	})
}
