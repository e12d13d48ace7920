package chaos

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/workload"
)

// The scripts of a correct lock. KEYS[1] is the lock, ARGV[1] the holder's value, and ARGV[2] the TTL in milliseconds.
// ARGV[3] is the fencing token. Each returns a positive number on success.
const (
	// restartGuard makes a node refuse locks for one TTL after it has lost its data.
	restartGuard = `
		if redis.call('SET', 'seen', 1, 'NX') then redis.call('SET', 'quarantine', 1, 'PX', ARGV[2]) end
		if redis.call('EXISTS', 'quarantine') == 1 then return 0 end `
	setIfFree     = `return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) and 1 or 0`
	deleteIfOwner = `return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0`
	extendIfOwner = `return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2]) or 0`
	// setAndCount starts a missing counter at the node's time, so that tokens still increase after data loss.
	setAndCount = `
		if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 0 end
		local now = redis.call('TIME')
		redis.call('SET', KEYS[1] .. ':fence', now[1] .. string.format('%06d', tonumber(now[2])), 'NX')
		return redis.call('INCR', KEYS[1] .. ':fence')`
	raiseCounter = `
		if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
		if tonumber(redis.call('GET', KEYS[1] .. ':fence')) < tonumber(ARGV[3]) then redis.call('SET', KEYS[1] .. ':fence', ARGV[3]) end
		return 1`
)

// handwritten is the Redlock algorithm as an application might implement it. Its fields are the decisions that such an
// implementation can get wrong.
type handwritten struct {
	nodes []redis.UniversalClient
	// Each of these operations is a list of scripts, which are sent to a node one at a time until one fails.
	acquire, rollBack, release, extend []string
	// loaded is a script that was loaded once, and is run only by its hash.
	loaded                string
	newValue              func() string
	isAcquired, isRenewed func(votes) bool
	// countsFromReply measures the validity from the end of the acquisition instead of its start.
	countsFromReply bool
	// unlocksWithTakeContext sends the release with the context of Take instead of the context of Unlock.
	unlocksWithTakeContext bool
	watchdog               watchdogLifetime
	// renewalsPerTTL sets the interval of the watchdog.
	renewalsPerTTL float64
	// addsToDeadline makes a renewal extend the previous deadline, although the keys expire one TTL after the renewal.
	addsToDeadline bool
	// hasTokens says that the acquisition returns a counter. The highest counter is the token, which writeBack stores.
	hasTokens bool
	writeBack []string
}

// watchdogLifetime says for how long a lock is renewed.
type watchdogLifetime int

const (
	noWatchdog watchdogLifetime = iota
	untilUnlock
	// untilTakeReturns is the result of passing the context of Take to the watchdog.
	untilTakeReturns
	// untilRefused relies on a failed renewal to stop the watchdog after Unlock.
	untilRefused
)

// votes counts the answers to a request. A node that returns an error or times out has failed.
type votes struct {
	granted, refused, failed int
	highest                  int64
}

func (v votes) nodes() int        { return v.granted + v.refused + v.failed }
func (v votes) hasMajority() bool { return v.granted > v.nodes()/2 }

// claim identifies one attempt to acquire a lock.
type claim struct {
	name, value string
	ttl         time.Duration
	token       int64
}

// validUntil returns the expiry of a request that began at the given time, less an allowance for clock drift.
func (c claim) validUntil(began time.Time) time.Time {
	return began.Add(c.ttl - c.ttl/100 - 2*time.Millisecond)
}

// newHandwritten returns a correct lock without renewal.
func newHandwritten(nodes []redis.UniversalClient) *handwritten {
	return &handwritten{
		nodes:      nodes,
		acquire:    []string{restartGuard + setIfFree},
		rollBack:   []string{deleteIfOwner},
		release:    []string{deleteIfOwner},
		extend:     []string{extendIfOwner},
		newValue:   rand.Text,
		isAcquired: votes.hasMajority,
		isRenewed:  votes.hasMajority,

		renewalsPerTTL: 3,
	}
}

// addTokens gives a lock fencing tokens, which come from a counter for each name.
func (h *handwritten) addTokens() {
	h.hasTokens = true
	h.acquire = []string{restartGuard + setAndCount}
	h.writeBack = []string{raiseCounter}
}

func (h *handwritten) take(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
	for ctx.Err() == nil {
		c := claim{name: name, value: h.newValue(), ttl: ttl}
		began := time.Now()
		answers := h.ask(ctx, h.acquire, c)
		c.token = answers.highest
		if h.writeBack != nil && h.isAcquired(answers) {
			answers = h.ask(ctx, h.writeBack, c)
		}
		if h.countsFromReply {
			began = time.Now()
		}
		if until := c.validUntil(began); h.isAcquired(answers) && time.Now().Before(until) {
			return h.hold(ctx, c, until), nil
		}
		h.ask(context.WithoutCancel(ctx), h.rollBack, c)
		workload.Idle(ctx, ttl/24+mathrand.N(ttl/12))
	}
	return nil, ctx.Err()
}

// hold returns an acquired lock, and starts its watchdog.
func (h *handwritten) hold(takeCtx context.Context, c claim, until time.Time) *Taken {
	heldCtx, stopWatchdog := context.WithCancel(context.Background())
	taken := &Taken{Unlock: func(ctx context.Context) error {
		stopWatchdog()
		if h.unlocksWithTakeContext {
			ctx = takeCtx
		}
		h.ask(ctx, h.release, c)
		return nil
	}}
	if h.hasTokens {
		taken.Token = uint64(c.token)
	}
	lost := make(chan struct{})
	switch h.watchdog {
	case noWatchdog:
		taken.Until = func() time.Time { return until }
		return taken
	case untilUnlock:
		go h.renew(heldCtx, c, until, lost)
	case untilTakeReturns:
		go h.renew(takeCtx, c, until, lost)
	case untilRefused:
		go h.renew(context.Background(), c, until, lost)
	}
	taken.Lost = lost
	return taken
}

// renew extends a lock periodically until ctx is cancelled. It closes lost if the lock expires first.
func (h *handwritten) renew(ctx context.Context, c claim, until time.Time, lost chan<- struct{}) {
	expiry := time.AfterFunc(time.Until(until), func() { close(lost) })
	defer expiry.Stop()
	for {
		workload.Idle(ctx, time.Duration(float64(c.ttl)/h.renewalsPerTTL))
		began := time.Now()
		if ctx.Err() != nil || !began.Before(until) {
			return
		}
		if h.isRenewed(h.ask(ctx, h.extend, c)) && expiry.Stop() {
			if h.addsToDeadline {
				began = until
			}
			until = c.validUntil(began)
			expiry.Reset(time.Until(until))
		}
	}
}

// ask sends the scripts to all nodes in parallel, and allows each script a twelfth of the TTL.
func (h *handwritten) ask(ctx context.Context, scripts []string, c claim) (v votes) {
	ctx, cancel := context.WithTimeout(ctx, c.ttl/12*time.Duration(len(scripts)))
	defer cancel()
	answers := make(chan *redis.Cmd, len(h.nodes))
	for _, node := range h.nodes {
		go func() { answers <- h.runUntilFailure(ctx, node, scripts, c) }()
	}
	for range h.nodes {
		switch answer, err := (<-answers).Int64(); {
		case err != nil:
			v.failed++
		case answer > 0:
			v.granted++
			v.highest = max(v.highest, answer)
		default:
			v.refused++
		}
	}
	return v
}

// runUntilFailure returns the reply to the last script that it has run.
func (h *handwritten) runUntilFailure(ctx context.Context, node redis.UniversalClient, scripts []string, c claim) *redis.Cmd {
	reply := redis.NewCmdResult(int64(1), nil)
	for _, script := range scripts {
		run := redis.NewScript(script).Eval
		if script == h.loaded {
			run = redis.NewScript(script).EvalSha
		}
		reply = run(ctx, node, []string{c.name}, c.value, c.ttl.Milliseconds(), c.token)
		if reply.Val() != int64(1) {
			break
		}
	}
	return reply
}
