package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
)

// freeLock is both a Locker that grants every request and the lock that it grants.
type freeLock struct{ unlocks int }

func (l *freeLock) Lock(context.Context, string, workload.How) (workload.Held, error) { return l, nil }
func (l *freeLock) Refused(error) bool                                                { return false }
func (l *freeLock) Context() context.Context                                          { return context.Background() }
func (l *freeLock) Until() time.Time                                                  { return time.Now().Add(time.Second) }
func (l *freeLock) Err() error                                                        { return nil }
func (l *freeLock) Token() uint64                                                     { return 1 }

func (l *freeLock) Unlock(context.Context) error {
	l.unlocks++
	return nil
}

// A call of Unlock that overlaps another must wait for the release, without stopping the clock of the bubble.
func TestOverlappingUnlocksReleaseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lock freeLock
		s := &Scenario{Name: "a", TTL: time.Second, LockTimeout: time.Second}
		_, err := s.Run(t.Context(), func() {
			h := s.NewActor(&lock).MustLock(workload.How{})
			s.Background.Go(h.Unlock)
			synctest.Wait()
			h.Unlock()
			if lock.unlocks != 1 {
				t.Errorf("the lock was released %d times when the second call returned, want 1", lock.unlocks)
			}
		})
		require.NoError(t, err)
	})
}
