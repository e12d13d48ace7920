package wire_test

// This test shows that each part of the rule in replicas.lua is needed (R9).

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// promoteWithStuckCopy promotes the replica b. It lists a as getting its copy, although a is back at the old master.
func promoteWithStuckCopy(old *master) *master {
	old.detach("b")
	successor := old.promote()
	successor.attach("a", time.Hour)
	return successor
}

// Each schedule ends with a master that votes. It has two holders if one part of the rule is taken out, and only then.
func TestEachRuleOfReplicasIsNeeded(t *testing.T) {
	t.Parallel()
	server := newScriptServer(t)
	for _, c := range []struct {
		rule     string
		without  edit
		replicas []string
		play     func(old *master) (voter *master)
	}{
		{
			rule:     "a silent replica does not count",
			without:  edit{"lag_seconds * 1000 < silence_limit", "true"},
			replicas: []string{"a", "b"},
			play:     failOverInSilence,
		},
		{
			rule:     "the quarantine covers the lag",
			without:  edit{"ARGV[3] + 0) + lag", "ARGV[3] + 0)"},
			replicas: []string{"a", "b"},
			play:     failOverInSilence,
		},
		{
			rule:     "a successor without a replica does not vote",
			without:  edit{"if count.attached < needed then", "if count.attached == 0 then return nil\nelseif count.attached < needed then"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.detach("b")
				old.promote()
				return old
			},
		},
		{
			rule:     "at most one replica is missing",
			without:  edit{"math.max(1, sentinel.replicas - 1)", "1"},
			replicas: []string{"a", "b", "c"},
			play:     failOverInSilence,
		},
		{
			rule:     "the quarantine counts from the first replica",
			without:  edit{"was_reset or attached - connected < needed", "false"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.detach("b")
				successor := old.promote()
				old.pass(afterAnyQuarantine)
				old.detach("a")
				successor.attach("a", 0)
				return successor
			},
		},
		{
			rule:     "a break that nobody has seen restarts the quarantine",
			without:  edit{"was_reset or attached - connected < needed", "false"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.hasClient = false
				successor := failOverInSilence(old)
				old.pass(afterAnyQuarantine)
				successor.detach("a")
				old.attach("a", 0)
				old.hasClient = true
				return old
			},
		},
		{
			rule:     "CONFIG RESETSTAT hides no break",
			without:  edit{" or count_commands() < follow.commands", ""},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.hasClient = false
				successor := failOverInSilence(old)
				old.pass(afterAnyQuarantine)
				old.resetStatistics()
				successor.detach("a")
				successor.hasClient = false
				old.attach("a", 0)
				old.attach("b", 0)
				old.hasClient = true
				return old
			},
		},
		{
			rule:     "a CONFIG RESETSTAT that a client has seen stays known, however many commands follow",
			without:  edit{"follow.commands = unreachable_count", ""},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				successor := failOverInSilence(old)
				old.pass(4 * time.Second)
				old.resetStatistics()
				old.pass(afterAnyQuarantine)
				successor.detach("a")
				successor.hasClient = false
				old.attach("a", 0)
				old.attach("b", 0)
				return old
			},
		},
		{
			rule:     "a replica that loads its copy does not follow",
			without:  edit{"count.following >= needed", "count.attached >= needed"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.attach("a", time.Hour)
				return failOverInSilence(old)
			},
		},
		{
			rule:     "a master that wakes needs a new acknowledgement",
			without:  edit{"follow.min_offset = next_offset()", ""},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.hasClient = false
				successor := failOverInSilence(old)
				old.pass(afterAnyQuarantine)
				old.links["a"].acknowledged = old.offset // This acknowledgement has waited in the socket.
				old.links["a"].acknowledgedAt = old.now
				old.hasClient = true
				return successor
			},
		},
		{
			rule:     "the quarantine covers the longer lag of older clients",
			without:  edit{"old_sentinel and old_sentinel.lag or 0", "0"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.set(keyspace.Identity, old.identity+"|2|12000", 0)
				old.send(protocol.Admit{}.Request()) // A current client that connects later must keep the lag.
				old.grants = append(old.grants, old.now.Add(11*time.Second))
				return failOverInSilence(old)
			},
		},
		{
			rule:     "an admission without a lag is repeated",
			without:  edit{"not sentinel and has_other_masters_record", "false"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				successor := failOverInSilence(old)
				rules := successor.rules
				successor.rules.Sentinel = false
				successor.rules.Lag = 0
				successor.tryLock()
				successor.rules = rules
				return successor
			},
		},
		{
			rule:     "a replica whose copy never arrives does not follow",
			without:  edit{"follow.min_offset = 1", ""},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.attach("a", 5*time.Second)
				return failOverInSilence(old)
			},
		},
		{
			rule:     "time that nobody has watched does not make a master forget a replica",
			without:  edit{"follow.short_since = 0\nfollow.min_offset", "follow.min_offset"},
			replicas: []string{"a", "b", "c"},
			play: func(old *master) *master {
				old.cut("a")
				old.pass(4 * time.Second)
				old.hasClient = false
				old.links["a"].isCut = false
				old.pass(time.Hour)
				old.cut("b")
				old.pass(4 * time.Second)
				old.hasClient = true
				old.pass(2 * time.Second)
				return failOverInSilence(old)
			},
		},
		{
			rule:     "a replica that was cut off during its copy does not hide a break",
			without:  edit{"count.attached - may_have_left", "count.attached"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				old.attach("a", time.Minute)
				old.pass(time.Second)
				successor := failOverInSilence(old)
				old.pass(afterAnyQuarantine)
				successor.detach("a")
				old.attach("a at a new address", 0)
				return old
			},
		},
		{
			rule:     "the stuck copy of a successor's first replica hides no break",
			without:  edit{"loading = table.concat(count.loading, ' '),", "loading = '',"},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				successor := promoteWithStuckCopy(old)
				old.pass(afterAnyQuarantine)
				old.hasClient = false
				successor.attach("the old master", 0)
				return successor
			},
		},
		{
			rule:     "a stuck copy hides no break in the first seconds of a quarantine",
			without:  edit{"have_followed and ", ""},
			replicas: []string{"a", "b"},
			play: func(old *master) *master {
				successor := promoteWithStuckCopy(old)
				old.pass(2 * time.Second)
				old.cut("a")
				successor.attach("a", 0)
				return successor
			},
		},
	} {
		for name, broken := range map[string]edit{"with": {}, "without": c.without} {
			t.Run(c.rule+"/"+name, func(t *testing.T) {
				voter := c.play(newGroup(t, server, broken, c.replicas...))
				voter.pass(afterAnyQuarantine)
				want(t, "error at the end", voter.lastErr, nil)
				want(t, "two holders", voter.hasHadTwoHolders(), name == "without")
			})
		}
	}
}
