package chaos

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const plainDelete = `return redis.call('DEL', KEYS[1])`

// mistake is a bug that hand-written Redis locks have.
type mistake struct {
	// title is the description of the mistake in docs/testing.md.
	title string
	// explanation is the part of Found.Err that points to the mistake.
	explanation string
	// introduce changes a correct lock so that it has this mistake and no other.
	introduce func(*handwritten)
}

var mistakes = []mistake{
	{"`EXISTS`, then `SET`", "a single command", func(h *handwritten) {
		h.acquire = []string{
			restartGuard + `return 1 - redis.call('EXISTS', KEYS[1])`,
			restartGuard + `redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) return 1`,
		}
	}},
	{"An error counts as success", "does not count as a vote", func(h *handwritten) {
		h.isAcquired = func(v votes) bool { return v.granted+v.failed > v.nodes()/2 }
	}},
	{"All holders use the same value", "unique value", func(h *handwritten) {
		h.newValue = func() string { return "locked" }
	}},
	{"A script is not loaded again after `NOSCRIPT`", "could not be acquired", func(h *handwritten) {
		h.loaded = h.acquire[0]
		for _, node := range h.nodes {
			node.ScriptLoad(context.Background(), h.loaded)
		}
	}},
	{"The key has no TTL", "expires after the TTL", func(h *handwritten) {
		h.acquire = []string{restartGuard + `return redis.call('SETNX', KEYS[1], ARGV[1])`}
	}},
	{"`SETNX`, then `EXPIRE`", "both the key and its TTL", func(h *handwritten) {
		h.acquire = []string{restartGuard + `return redis.call('SETNX', KEYS[1], ARGV[1])`, extendIfOwner}
	}},
	{"A failed attempt resets the TTL", "neither failed attempts", func(h *handwritten) {
		h.acquire = []string{restartGuard + `
			local isSet = redis.call('SETNX', KEYS[1], ARGV[1])
			redis.call('PEXPIRE', KEYS[1], ARGV[2])
			return isSet`}
	}},
	{"`DEL` without comparing the value", "unique value", func(h *handwritten) {
		h.release = []string{plainDelete}
	}},
	{"`GET`, then `DEL`", "a single command", func(h *handwritten) {
		h.release = []string{`return redis.call('GET', KEYS[1]) == ARGV[1] and 1 or 0`, plainDelete}
	}},
	{"The release uses the cancelled context of the acquisition", "was left behind", func(h *handwritten) {
		h.unlocksWithTakeContext = true
	}},
	{"Each acquisition leaves a key without a TTL", "still growing", func(h *handwritten) {
		h.release = []string{`redis.call('SET', 'released:' .. ARGV[1], 1) ` + deleteIfOwner}
	}},
	{"A failed attempt keeps its keys", "releases the keys", func(h *handwritten) {
		h.rollBack = nil
	}},
	{"A failed attempt deletes keys without comparing the value", "unique value", func(h *handwritten) {
		h.rollBack = []string{plainDelete}
	}},
	{"The quorum is N/2", "more than half of all nodes", func(h *handwritten) {
		h.isAcquired = func(v votes) bool { return v.granted >= v.nodes()/2 }
	}},
	{"The quorum is a majority of the reachable nodes", "more than half of all nodes", func(h *handwritten) {
		h.isAcquired = func(v votes) bool { return v.granted > v.refused }
	}},
	{"The validity counts from the reply", "counts from before", func(h *handwritten) {
		h.countsFromReply = true
	}},
	{"Renewal stops when the context of the acquisition is cancelled", "is renewed for as long", func(h *handwritten) {
		h.watchdog = untilTakeReturns
	}},
	{"Renewal ignores errors", "that a quorum confirmed", func(h *handwritten) {
		h.watchdog = untilUnlock
		h.isRenewed = func(v votes) bool { return v.granted+v.failed > v.nodes()/2 }
	}},
	{"One node is enough for a renewal", "that a quorum confirmed", func(h *handwritten) {
		h.watchdog = untilUnlock
		h.isRenewed = func(v votes) bool { return v.granted > 0 }
	}},
	{"Renewal continues after `Unlock`", "renewals after Unlock", func(h *handwritten) {
		h.watchdog = untilRefused
	}},
	{"A renewal passes milliseconds to `EXPIRE`", "once it has been renewed", func(h *handwritten) {
		h.watchdog = untilUnlock
		h.extend = []string{strings.Replace(extendIfOwner, "PEXPIRE", "EXPIRE", 1)}
	}},
	{"A renewal adds the TTL to the previous deadline", "instead of adding", func(h *handwritten) {
		h.watchdog = untilUnlock
		h.addsToDeadline = true
	}},
	{"The token is not written back to a quorum", "written back", func(h *handwritten) {
		h.addTokens()
		h.writeBack = nil
	}},
}

// subjectOpener returns a lock implementation on the given nodes.
type subjectOpener func(t *testing.T, nodes []redis.UniversalClient) Subject

func handwrittenWith(change func(*handwritten)) subjectOpener {
	return func(_ *testing.T, nodes []redis.UniversalClient) Subject {
		lock := newHandwritten(nodes)
		change(lock)
		return Subject{Name: "handwritten", Take: lock.take, Tokens: lock.hasTokens}
	}
}

func thisLibrary(t *testing.T, nodes []redis.UniversalClient) Subject {
	const ttl = 600 * time.Millisecond
	locker, err := redlock.New(nodes, redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl))
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	take := func(ctx context.Context, name string, _ time.Duration) (*Taken, error) {
		lock, err := locker.Lock(ctx, name)
		if err != nil {
			return nil, err
		}
		return &Taken{Unlock: lock.Unlock, Until: lock.Until, Lost: lock.Context().Done(), Token: lock.Token()}, nil
	}
	return Subject{Name: "redlock", Take: take, Tokens: true, RoundTrip: ttl / 10}
}

// judgeOnFiveNodes runs Judge in simulated time. If stopAt is set, the run ends as soon as Found.Err contains it.
func judgeOnFiveNodes(t *testing.T, cfg Config, open subjectOpener, stopAt string) *Found {
	return judgeOnNodes(t, 5, cfg, open, stopAt)
}

func judgeOnNodes(t *testing.T, size int, cfg Config, open subjectOpener, stopAt string) (found *Found) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Second) }) // Watchdogs must end before the bubble does.
		var nodes []redis.UniversalClient
		fleet := redlocktest.New(t, size, redlocktest.Piped())
		for _, n := range fleet.Nodes() {
			options := n.Options()
			options.ContextTimeoutEnabled = true
			options.PoolSize = 1000 // In go-redis 9.17, waiting for a connection uses timers that cannot cross bubbles.
			client := redis.NewClient(options)
			t.Cleanup(func() { _ = client.Close() })
			nodes = append(nodes, client)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		cfg.Progress = func(soFar *Found) {
			if stopAt != "" && strings.Contains(fmt.Sprint(soFar.Err()), stopAt) {
				stop()
			}
		}
		var err error
		found, err = Judge(ctx, fleet, cfg, open(t, nodes))
		if ctx.Err() == nil {
			require.NoError(t, err)
		}
	})
	return found
}

// seedStride keeps the plans of one run from using the seeds of the next run.
const seedStride = 100

// A default run must explain each mistake before it reaches the data loss plan. The long suite requires that in 18 of
// 20 runs.
func TestJudgeRejectsCommonMistakes(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const allowedMisses = 2
	required := seeds.ShortOrLong(1, 18)
	for _, m := range mistakes {
		t.Run(m.title, func(t *testing.T) {
			caught, missed := 0, 0
			for seed := *firstSeed; caught < required && missed <= allowedMisses; seed += seedStride {
				found := judgeOnFiveNodes(t, Config{Seed: seed}, handwrittenWith(m.introduce), m.explanation)
				if err := found.Err(); err != nil && strings.Contains(err.Error(), m.explanation) && found.Checks[dataLossCheck] == nil {
					caught++
				} else {
					missed++
					t.Logf("seed %d: %v", seed, err)
				}
			}
			if caught < required {
				t.Errorf("caught in %d of %d runs", caught, caught+missed)
			}
		})
	}
}

// The timing of the plans must not depend on five nodes, or on a renewal every third of the TTL.
func TestJudgeExplainsMistakesAtOtherRenewalIntervals(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	cfg := Config{Seed: *firstSeed, Faults: []fault.Kind{fault.Cut, fault.Reset}}
	for _, m := range mistakes {
		if !strings.Contains(strings.ToLower(m.title), "renewal") && m.title != "`DEL` without comparing the value" {
			continue
		}
		for _, renewalsPerTTL := range []float64{2, 5} {
			t.Run(fmt.Sprintf("%s/%v per TTL", m.title, renewalsPerTTL), func(t *testing.T) {
				open := handwrittenWith(func(h *handwritten) {
					h.watchdog = untilUnlock
					h.renewalsPerTTL = renewalsPerTTL
					m.introduce(h)
				})
				require.ErrorContains(t, judgeOnNodes(t, 3, cfg, open, m.explanation).Err(), m.explanation)
			})
		}
	}
}

func TestJudgePassesCorrectLocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for name, open := range map[string]subjectOpener{
		"without renewal":              handwrittenWith(func(*handwritten) {}),
		"with renewal":                 handwrittenWith(func(h *handwritten) { h.watchdog = untilUnlock }),
		"with a counter for each name": handwrittenWith((*handwritten).addTokens),
		"this library":                 thisLibrary,
	} {
		t.Run(name, func(t *testing.T) {
			for run := range seeds.ShortOrLong[uint64](1, 100) {
				found := judgeOnFiveNodes(t, Config{Seed: *firstSeed + run*seedStride, Dir: Dir(t)}, open, "")
				require.NoError(t, found.Err())
				// Only the time of the plans is limited. A run is longer if it is extended, or repeats the data loss plan.
				usualRuns := len(directedPlans) + 2
				if found.Checks["tokens"].Verdict == report.NotClaimed {
					usualRuns--
				}
				if found.Runs == usualRuns && found.Took > 18*time.Second {
					t.Errorf("seed %d took %v", found.Config.Seed, found.Took)
				}
			}
		})
	}
}

func TestManualListsEachMistake(t *testing.T) {
	manual, err := os.ReadFile("../docs/testing.md")
	require.NoError(t, err)
	for _, m := range mistakes {
		if !strings.Contains(string(manual), "| "+m.title+" |") {
			t.Errorf("docs/testing.md has no row for %q", m.title)
		}
	}
}
