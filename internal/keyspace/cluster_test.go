package keyspace_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
)

// Clients of all versions must agree on these numbers and names. VoterSlots(voters, group, groups) returns the hash
// slots that act as a group's nodes on a Redis Cluster.
func TestVotersAndGroupsNeverChange(t *testing.T) {
	for got, want := range map[string]string{
		fmt.Sprint(keyspace.VoterSlots(1, 0, 1)):                         "[16320]",
		fmt.Sprint(keyspace.VoterSlots(3, 0, 1)):                         "[5397 10858 16320]",
		fmt.Sprint(keyspace.VoterSlots(5, 0, 1)):                         "[3212 6489 9766 13043 16320]",
		fmt.Sprint(keyspace.VoterSlots(3, 2, 3)):                         "[1756 7217 12679]",
		keyspace.SlotTag(5397):                                           "{redlock:5397.1c87}",
		fmt.Sprint(keyspace.Space{Prefix: "1234"}.GroupOf("56789", 100)): "62", // The CRC-32 of "123456789" is 3421780262.
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// The voters must be on different masters for both ways in which cluster tools distribute hash slots evenly: by
// rounding, or by giving the remainder to the first masters.
func TestVotersAreOnDifferentMasters(t *testing.T) {
	splits := map[string]func(slot, masters int) int{
		"rounded": func(slot, masters int) int {
			return int(math.Floor((float64(slot) + 0.5) * float64(masters) / keyspace.HashSlotCount))
		},
		"remainder first": func(slot, masters int) int {
			size, larger := keyspace.HashSlotCount/masters, keyspace.HashSlotCount%masters
			if slot < larger*(size+1) {
				return slot / (size + 1)
			}
			return (slot - larger) / size
		},
	}
	for name, masterOf := range splits {
		for _, voters := range []int{1, 3, 5, 7} {
			for groups := 1; voters*groups <= limits.Voters; groups++ {
				if !slices.Equal(keyspace.VoterSlots(voters, 0, groups), keyspace.VoterSlots(voters, 0, 1)) {
					t.Errorf("group 0 of %d with %d voters has moved", groups, voters)
				}
				used := map[int]bool{}
				for group := range groups {
					for _, slot := range keyspace.VoterSlots(voters, group, groups) {
						used[masterOf(slot, voters*groups)] = true
					}
				}
				if len(used) != voters*groups {
					t.Errorf("%s: %d groups of %d voters use %d masters", name, groups, voters, len(used))
				}
			}
		}
	}
}

// All combinations of prefix and name that produce the same key must map to the same group, and a semaphore must be in
// the same group as its permits.
func TestOneKeyIsInOneGroup(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "b", "{", "}", ":", ":{a}", "{a}", ":permit", ":permit:0"}
	randomText := func(maxPieces int) (s string) {
		for range random.IntN(maxPieces + 1) {
			s += pieces[random.IntN(len(pieces))]
		}
		return s
	}
	const groups = 97
	for range 50_000 {
		space := keyspace.Space{Prefix: randomText(2)}
		name := randomText(4)
		group := space.GroupOf(name, groups)
		if unprefixed := (keyspace.Space{}).GroupOf(space.Key(name), groups); unprefixed != group {
			t.Fatalf("%+v: %q is in group %d, and its key in group %d", space, name, group, unprefixed)
		}
		family, ok := space.SemaphoreFamily(name)
		permit := space.Name(keyspace.Slot(family, 7))
		if ok && name != "" && space.GroupOf(permit, groups) != group {
			t.Fatalf("%+v: the semaphore %q is not in the group of its permit %q", space, name, permit)
		}
	}
}
