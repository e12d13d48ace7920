package settings

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// Group says which of several fleets a Locker has, if the names are spread over them (R17).
type Group struct {
	// Index is counted from 0.
	Index int
	// Count is the number of groups. It is 1 for a Locker that has all names.
	Count int
	// ConfirmLayoutOfGroup0 returns nil once group 0 is known to have the same Count. It is nil for group 0 itself,
	// whose nodes compare the number with each grant.
	ConfirmLayoutOfGroup0 func(ctx context.Context, stallTimeout time.Duration) error
}

// InGroup returns the redlock.Option that makes a Locker that of one group. It is generic because an Option takes
// a private type of package redlock, which this package cannot name. That type embeds Locker.
func InGroup[Option ~func(*Config), Config ~struct{ Locker }](group Group) Option {
	return func(config *Config) {
		changed := struct{ Locker }(*config)
		changed.Group = group
		*config = Config(changed)
	}
}

// checkGroupOf returns an error if a name belongs to another group, where it could have a second holder.
func (s *Locker) checkGroupOf(name string) error {
	if s.Group.Count == 1 || keyspace.IsProbeName(name) {
		return nil
	}
	if group := s.Keys.GroupOf(name, s.Group.Count); group != s.Group.Index {
		return fmt.Errorf(
			"lock %s belongs to group %d, but this Locker serves group %d: use Groups.For to select the Locker",
			excerpt.Quote(name), group, s.Group.Index)
	}
	return nil
}
