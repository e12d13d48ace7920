package chaos

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// quarantined is the error of a node with the given remaining quarantine.
type quarantined time.Duration

func (quarantined) Error() string         { return "in quarantine" }
func (quarantined) Unwrap() error         { return node.ErrQuarantine }
func (q quarantined) Left() time.Duration { return time.Duration(q) }

// awaitQuorum waits for any quarantine that ends, and gives up on one that does not.
func TestAwaitQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		failures     func(elapsed time.Duration) error
		wantDuration time.Duration
		want         error
		wantNotices  int
	}{
		"quarantines of two lengths": {
			failures: func(elapsed time.Duration) error {
				if elapsed >= 5*time.Minute {
					return nil
				}
				return errors.Join(quarantined(max(0, time.Minute-elapsed)), quarantined(5*time.Minute-elapsed))
			},
			wantDuration: 5 * time.Minute, wantNotices: 1,
		},
		"a node that keeps evicting": {
			failures:     func(time.Duration) error { return quarantined(time.Minute) },
			wantDuration: time.Minute + quorumTimeout, want: node.ErrQuarantine, wantNotices: 1,
		},
		"a node without its replica": {
			failures:     func(time.Duration) error { return node.ErrQuarantine },
			wantDuration: quorumTimeout, want: node.ErrQuarantine,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			began := time.Now()
			ready := func(context.Context) error {
				if err := c.failures(time.Since(began)); err != nil {
					return fmt.Errorf("%w: %w", redlock.ErrNoQuorum, err)
				}
				return nil
			}
			notices := 0
			err := awaitQuorum(ctx, ready, func(string) { notices++ })
			if took := time.Since(began); !errors.Is(err, c.want) || took != c.wantDuration || notices != c.wantNotices {
				t.Errorf("%s: %v after %v and %d notices", name, err, took, notices)
			}
		})
	}
}
