package servercheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

var errOtherMember = errors.New("a different server responded at the cluster member's address")

// askMember returns the view of another member of the cluster, from that member itself.
func askMember(ctx context.Context, members driver.Members, member ClusterMember) (ClusterView, error) {
	reply, err := members.Ask(ctx, member.Member)
	view := ClusterView{Members: ParseClusterNodes(reply.ClusterNodes), Now: reply.Now}
	if err == nil && view.Myself().ID != member.ID {
		err = errOtherMember
	}
	if err != nil {
		return ClusterView{}, fmt.Errorf("%s: %w", member.Addr, err)
	}
	return view, nil
}

// splitByHealth sorts members by whether they are taken to be down, and keeps their order.
func splitByHealth(members []ClusterMember) (healthy, failed []ClusterMember) {
	healthy = slices.DeleteFunc(slices.Clone(members), ClusterMember.HasFailed)
	failed = slices.DeleteFunc(slices.Clone(members), func(m ClusterMember) bool { return !m.HasFailed() })
	return healthy, failed
}
