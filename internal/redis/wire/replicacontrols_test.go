package wire_test

// This test shows that each part of the rule in replicas.lua is needed (R9).

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// promoteWithStuckSync promotes replica b. The new master lists a as syncing, although a has returned to the old
// master.
func promoteWithStuckSync(old *master) *master {
	old.detach("b")
	successor := old.promoteReplica()
	successor.attach("a", time.Hour)
	return successor
}

// Each scenario runs twice and returns a master that must eventually vote. With the original scripts, two masters never
// grant locks within one TTL of each other. With the patch that disables the rule, that violation must occur. A "break"
// is a period in which a master may have had too few replicas, allowing another to vote.
func TestEachRuleOfReplicasIsNeeded(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	server := newScriptServer(t)
	for _, c := range []struct {
		rule     string
		disable  scriptPatch
		replicas []string
		scenario func(old *master) (voter *master)
	}{
		{
			rule:     "an unresponsive replica does not count",
			disable:  scriptPatch{"lag_seconds * 1000 < silence_limit", "true"},
			replicas: []string{"a", "b"},
			scenario: failOverDuringPartition,
		},
		{
			rule:     "the quarantine covers the lag",
			disable:  scriptPatch{"ARGV[3] + 0) + lag", "ARGV[3] + 0)"},
			replicas: []string{"a", "b"},
			scenario: failOverDuringPartition,
		},
		{
			rule:     "a successor without a replica does not vote",
			disable:  scriptPatch{"if count.attached < needed then", "if count.attached == 0 then return nil\nelseif count.attached < needed then"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.detach("b")
				old.promoteReplica()
				return old
			},
		},
		{
			rule:     "at most one replica is missing",
			disable:  scriptPatch{"math.max(1, sentinel.replicas - 1)", "1"},
			replicas: []string{"a", "b", "c"},
			scenario: failOverDuringPartition,
		},
		{
			rule:     "the quarantine counts from the first replica",
			disable:  scriptPatch{"was_reset or attached - connected < needed", "false"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.detach("b")
				successor := old.promoteReplica()
				old.advance(afterAnyQuarantine)
				old.detach("a")
				successor.attach("a", instantSync)
				return successor
			},
		},
		{
			rule:     "an unobserved break restarts the quarantine",
			disable:  scriptPatch{"was_reset or attached - connected < needed", "false"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.hasClient = false
				successor := failOverDuringPartition(old)
				old.advance(afterAnyQuarantine)
				successor.detach("a")
				old.attach("a", instantSync)
				old.hasClient = true
				return old
			},
		},
		{
			rule:     "CONFIG RESETSTAT hides no break",
			disable:  scriptPatch{" or count_commands() < follow.commands", ""},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.hasClient = false
				successor := failOverDuringPartition(old)
				old.advance(afterAnyQuarantine)
				old.resetStatistics()
				successor.detach("a")
				successor.hasClient = false
				old.attach("a", instantSync)
				old.attach("b", instantSync)
				old.hasClient = true
				return old
			},
		},
		{
			rule:     "a CONFIG RESETSTAT that a client has seen stays known, however many commands follow",
			disable:  scriptPatch{"follow.commands = unreachable_count", ""},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				successor := failOverDuringPartition(old)
				old.advance(4 * time.Second)
				old.resetStatistics()
				old.advance(afterAnyQuarantine)
				successor.detach("a")
				successor.hasClient = false
				old.attach("a", instantSync)
				old.attach("b", instantSync)
				return old
			},
		},
		{
			rule:     "a replica that is loading its snapshot does not follow",
			disable:  scriptPatch{"count.following >= needed", "count.attached >= needed"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.attach("a", time.Hour)
				return failOverDuringPartition(old)
			},
		},
		{
			rule:     "a master that wakes needs a new acknowledgement",
			disable:  scriptPatch{"follow.min_offset = next_offset()", ""},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.hasClient = false
				successor := failOverDuringPartition(old)
				old.advance(afterAnyQuarantine)
				old.links["a"].acknowledged = old.offset // This acknowledgement has waited in the socket.
				old.links["a"].acknowledgedAt = old.now
				old.hasClient = true
				return successor
			},
		},
		{
			rule:     "the quarantine covers the longer lag in a record of format 2",
			disable:  scriptPatch{"old_sentinel and old_sentinel.lag or 0", "0"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.mustSet(keyspace.Identity, old.identity+"|2|12000", 0)
				old.send(protocol.Admit{}.Request()) // A client that connects later must keep the lag.
				old.grants = append(old.grants, old.now.Add(11*time.Second))
				return failOverDuringPartition(old)
			},
		},
		{
			rule:     "an admission without a lag is repeated",
			disable:  scriptPatch{"not sentinel and has_other_masters_record", "false"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				successor := failOverDuringPartition(old)
				rules := successor.rules
				successor.rules.Sentinel = false
				successor.rules.Lag = 0
				successor.tryLock()
				successor.rules = rules
				return successor
			},
		},
		{
			rule:     "a replica whose snapshot never arrives does not follow",
			disable:  scriptPatch{"follow.min_offset = 1", ""},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.attach("a", 5*time.Second)
				return failOverDuringPartition(old)
			},
		},
		{
			rule:     "unobserved time does not make a master forget a replica",
			disable:  scriptPatch{"follow.short_since = 0\nfollow.min_offset", "follow.min_offset"},
			replicas: []string{"a", "b", "c"},
			scenario: func(old *master) *master {
				old.partition("a")
				old.advance(4 * time.Second)
				old.hasClient = false
				old.links["a"].isPartitioned = false
				old.advance(time.Hour)
				old.partition("b")
				old.advance(4 * time.Second)
				old.hasClient = true
				old.advance(2 * time.Second)
				return failOverDuringPartition(old)
			},
		},
		{
			rule:     "a replica that was partitioned during its sync does not hide a break",
			disable:  scriptPatch{"count.attached - may_have_left", "count.attached"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				old.attach("a", time.Minute)
				old.advance(time.Second)
				successor := failOverDuringPartition(old)
				old.advance(afterAnyQuarantine)
				successor.detach("a")
				old.attach("a at a new address", instantSync)
				return old
			},
		},
		{
			rule:     "the stuck sync of a successor's first replica hides no break",
			disable:  scriptPatch{"loading = table.concat(count.loading, ' '),", "loading = '',"},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				successor := promoteWithStuckSync(old)
				old.advance(afterAnyQuarantine)
				old.hasClient = false
				successor.attach("the old master", instantSync)
				return successor
			},
		},
		{
			rule:     "a stuck sync hides no break in the first seconds of a quarantine",
			disable:  scriptPatch{"have_followed and ", ""},
			replicas: []string{"a", "b"},
			scenario: func(old *master) *master {
				successor := promoteWithStuckSync(old)
				old.advance(2 * time.Second)
				old.partition("a")
				successor.attach("a", instantSync)
				return successor
			},
		},
	} {
		for name, patch := range map[string]scriptPatch{"with": {}, "without": c.disable} {
			t.Run(c.rule+"/"+name, func(t *testing.T) {
				voter := c.scenario(newVotingMaster(t, server, patch, c.replicas...))
				voter.advance(afterAnyQuarantine)
				require.Equal(t, "error at the end", voter.lastLockErr, nil)
				require.Equal(t, "two holders", voter.hasHadTwoHolders(), name == "without")
			})
		}
	}
}
