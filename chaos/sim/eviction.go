package sim

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/quorumlock/redlock/chaos/fault"
)

// ampleMemory is a limit in bytes that an embedded node never reaches.
const ampleMemory = 100 << 20

// setEvictionPolicy configures eviction on a running node, if the plan has an eviction policy or an Evict fault.
func (s *stack) setEvictionPolicy(ctx context.Context, number int) error {
	n := s.Fleet.Node(number - 1)
	hasPolicy := s.world.plan.Eviction != "" || fault.Has(s.world.plan, fault.Evict)
	if !hasPolicy || !n.Running() {
		return nil
	}
	policy := cmp.Or(s.world.plan.Eviction, fault.VolatileEviction)
	return errors.Join(s.limitMemory(ctx, number, ampleMemory), n.Client().ConfigSet(ctx, "maxmemory-policy", policy).Err())
}

// evict briefly exhausts the memory of a node, unless the node is down.
func (s *stack) evict(ctx context.Context, _ fault.Fault, number int) error {
	if !s.Fleet.Node(number - 1).Running() {
		return nil
	}
	return errors.Join(s.limitMemory(ctx, number, 1), s.limitMemory(ctx, number, ampleMemory))
}

func (s *stack) limitMemory(ctx context.Context, number, bytes int) error {
	return s.Fleet.Node(number-1).Client().ConfigSet(ctx, "maxmemory", strconv.Itoa(bytes)).Err()
}
