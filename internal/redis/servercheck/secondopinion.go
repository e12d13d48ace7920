package servercheck

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// maxSecondOpinions is how many masters are asked for a second opinion. One is enough, but some may be down.
const maxSecondOpinions = 3

// ConfirmContact follows CheckContact, which trusts the server's clock and the cluster-node-timeout (R18). A clock
// that has stood still during a freeze makes old answers look new, and so does a timeout that the user has given too
// high. If the result may be due to either, another master must confirm that the server has the hash slot.
//
// The masters are asked one after the other. stagger is how long each has to answer before the next is asked too.
func (v ClusterView) ConfirmContact(ctx context.Context, slot driver.HashSlot, clusterNodeTimeout, stagger time.Duration) error {
	if slot.Members == nil || v.isContactCertain(slot, clusterNodeTimeout) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	masters := v.mastersToAsk()
	opinions := make(chan bool, len(masters))
	for asked, answered := 0, 0; answered < len(masters); {
		var askNext <-chan time.Time
		if asked < len(masters) {
			master := masters[asked]
			go func() {
				view, err := askMember(ctx, slot.Members, master)
				opinions <- err == nil && view.confirmsOwner(v.Myself().ID, slot.Number)
			}()
			asked++
			askNext = time.After(stagger)
		}
		select {
		case confirmed := <-opinions:
			if confirmed {
				return nil
			}
			answered++
		case <-askNext:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nodeerror.ErrUnconfirmed
}

// isContactCertain reports whether CheckContact also passes by the client's clock, and without a timeout that the
// user has given.
func (v ClusterView) isContactCertain(slot driver.HashSlot, clusterNodeTimeout time.Duration) bool {
	if slot.ClusterNodeTimeout != 0 {
		clusterNodeTimeout = 0 // The true one is unknown, so only pongs within the contactMargin count.
	}
	if now := time.Now(); now.After(v.Now) {
		v.Now = now
	}
	return v.CheckContact(clusterNodeTimeout) == nil
}

// mastersToAsk returns a few other masters in random order. It prefers those that have not failed.
func (v ClusterView) mastersToAsk() []ClusterMember {
	others := slices.DeleteFunc(v.masters(), ClusterMember.IsMyself)
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	healthy, failed := splitByHealth(others)
	return slices.Concat(healthy, failed)[:min(len(others), maxSecondOpinions)]
}

// confirmsOwner reports whether the server sees most masters, and takes the one with this ID for the master of a hash
// slot. A server in a minority may not have heard of a failover either.
func (v ClusterView) confirmsOwner(id string, slot int) bool {
	masters := v.masters()
	healthy, _ := splitByHealth(masters)
	isOwner := func(m ClusterMember) bool { return m.ID == id && m.HasSlot(slot) }
	return 2*len(healthy) > len(masters) && slices.ContainsFunc(masters, isOwner)
}
