package docker

import (
	"testing"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
)

// short has each fault once, and few containers.
const short = `tier docker
seed 1
nodes 3
clients 4
names 2
ttl 1s
maxttl 1s
drift 0.01
duration 9s
persist none
guard on
fencing on
fault 1s +500ms node 1 pause
fault 2s +600ms node 2 cut
fault 3s +200ms node 3 kill-empty
fault 6.5s node 1 flush
fault 8s node 2 script-flush
`

// A plan on containers, which are killed, frozen, unplugged and flushed.
func TestTier(t *testing.T) {
	RequireDocker(t)
	t.Parallel()
	floors := check.Tally{Holds: 20, Contended: 5, Renewed: 1, Writes: 5,
		Faults: map[fault.Kind]int{fault.KillEmpty: 1, fault.Pause: 1, fault.Cut: 1, fault.Flush: 1}}
	cfg := chaos.Config{Tier: chaos.Docker, Plan: seeds.Some(short, ""), Work: chaos.Exclusive, Dir: chaos.Dir(t), Floors: floors}
	must(t, chaos.RunInTest(t, cfg).Err())
}
