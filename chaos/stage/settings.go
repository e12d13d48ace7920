package stage

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlock"
)

// Options are those that a plan gives to the Locker of a process. Process 0 bootstraps the
// fleet, so it always knows the MaxTTL.
func Options(p fault.Plan, process int) []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(p.TTLOf(process)), redlock.WithMinQuarantine(p.Least()), redlock.WithDrift(p.Drift)}
	if process == 0 || len(p.TTLs) == 0 {
		opts = append(opts, redlock.WithMaxTTL(p.MaxTTL))
	}
	if !p.Guard {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if !p.Fencing {
		opts = append(opts, redlock.WithoutFencing())
	}
	return opts
}

// SetMaxTTL is the operator's command. It is given once: where a node does not answer, the
// fleet stays as that leaves it, changed on some nodes or on none, which must be safe too.
func SetMaxTTL(ctx context.Context, operator *redlock.Locker, d time.Duration) error {
	if _, err := operator.SetMaxTTL(ctx, d); !errors.Is(err, redlock.ErrNoQuorum) {
		return err
	}
	return nil
}

// TooLong says whether an error, of which histories have only the text, refuses a TTL above
// the MaxTTL in a plan where that may be.
func TooLong(p fault.Plan, text string) bool {
	return len(p.TTLs) > 0 && strings.Contains(text, "above the MaxTTL")
}
