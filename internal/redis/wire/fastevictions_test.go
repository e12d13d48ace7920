package wire_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// evictTwoKeys makes the server evict held1 and held2, and leaves it with an eviction policy.
const evictTwoKeys = "CONFIG SET maxmemory-policy volatile-lru; CONFIG SET maxmemory 1; CONFIG SET maxmemory 1gb; "

// evictionStates lists server states, and for each guard mode whether the fast path must grant a lock.
var evictionStates = []struct {
	name string
	// setup is a semicolon-separated list of commands.
	setup                                string
	withGuard, withWitness, withoutGuard bool
}{
	{"nothing evicted", "", true, true, true},
	// With the witness guard, the client counts evictions instead of the script.
	{"evicted since the epoch", evictTwoKeys, false, true, false},
	{"evicted before the epoch", evictTwoKeys + "SET redlock:evictions 2|counters|evicted", true, false, false},
	{"policy removed", evictTwoKeys + "CONFIG SET maxmemory 0", false, true, false},
	{"statistics reset", "SET redlock:evictions 7|counters", false, false, true},
	{"record lost", "DEL redlock:evictions", false, false, true},
	{"record malformed", "SET redlock:evictions x", false, false, true},
	{"counters lost", "DEL redlock:tokens", false, false, true},
	{"record in format 2", "SET redlock:evictions 0; DEL redlock:tokens", true, true, true},
}

// Under an eviction policy the fast path must agree with the general path, and must serve a node that is healthy.
func TestFastPathsWithEvictions(t *testing.T) {
	t.Parallel()
	f := newScriptFixture(t)
	for mode, rules := range map[string]protocol.Rules{
		"default":   {N: 1, Guard: true, Fencing: true},
		"no tokens": {N: 1, Guard: true},
		"namespace": {N: 1, Guard: true, Fencing: true, Namespace: "shop:"},
		"cluster":   {N: 1, Guard: true, Fencing: true, HashTag: "{tag}"},
		"Sentinel":  {N: 1, Guard: true, Fencing: true, Sentinel: true},
		"witness":   {N: 1, Guard: true, Fencing: true, Witness: true},
		"no guard":  {N: 1},
	} {
		source, _ := wire.ScriptWith(protocol.OpAcquire, &rules)
		// The server has no replicas, so their check is replaced with one that passes.
		source = strings.ReplaceAll(source, "function check_replicas(epoch)", "function check_replicas(epoch) do return end")
		generalOnly := strings.Replace(source, acquireFastCall, "", 1)
		fastOnly := strings.Replace(source, acquireFastCall, acquireFastCall+"\nif not fast_result then return {'gave up'} end", 1)
		for _, state := range evictionStates {
			isServed := state.withGuard
			if rules.Witness {
				isServed = state.withWitness
			} else if !rules.Guard {
				isServed = state.withoutGuard
			}
			for _, eviction := range []wire.EvictionState{wire.MayEvict, wire.HasEvicted} {
				what := fmt.Sprintf("%s, %s, eviction state %q", mode, state.name, eviction)
				run := func(script string) string { return f.acquireEffects(script, rules, eviction, state.setup) }
				require.Equal(t, what, run(source), run(generalOnly))
				gaveUp := strings.Contains(run(fastOnly), "gave up")
				require.Equal(t, what+": served by the fast path", !gaveUp, isServed && eviction == wire.MayEvict)
			}
		}
	}
}

// If the fast path gives up after its eviction check, the general path must not pay for a second one. In the state
// "counter ahead", the fast path gives up because the counter has already reached the proposed token.
func TestAcquireCountsEvictionsOnce(t *testing.T) {
	t.Parallel()
	f := newScriptFixture(t)
	source, _ := wire.ScriptOf(protocol.OpAcquire)
	infoCalls := func(setup string) string {
		f.acquireEffects(source, protocol.Rules{N: 1, Guard: true, Fencing: true}, wire.MayEvict, setup)
		_, stats, _ := strings.Cut(f.client.Info(t.Context(), "commandstats").Val(), "cmdstat_info:")
		calls, _, _ := strings.Cut(stats, ",")
		return calls
	}
	require.Equal(t, "INFO", infoCalls(serverStates["counter ahead"]), infoCalls(serverStates["usual"]))
}

// acquireEffects prepares a voting node for a client with these rules, runs the setup, and acquires a free lock
// with the given script.
func (f scriptFixture) acquireEffects(script string, rules protocol.Rules, eviction wire.EvictionState, setup string) string {
	space := protocol.NodeSpaceOf(&rules)
	// SETRANGE gives the witness the raw encoding that makes it valid.
	commands := slices.Concat(votingNode, []string{"SETRANGE redlock:witness 0 $id"}, strings.Split(setup, ";"))
	for i, command := range commands {
		commands[i] = strings.ReplaceAll(command, "redlock:", space.Qualify("redlock:"))
	}
	req := protocol.Acquire{Key: rules.Namespace + "k", Value: writerValue, TTL: time.Hour, ProposedToken: f.proposedToken()}.Request()
	var encoder wire.Encoder
	encoder.Configure(rules, 2*time.Hour, eviction)
	command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
	command[1] = script
	return f.runAndDescribe(space.ToNode(req.Key), commands, command)
}
