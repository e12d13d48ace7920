package redlock_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
)

func TestNewUniversalRefusals(t *testing.T) {
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}})
	defer cluster.Close()
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	assertConfigError := func(text string) func(*redlock.Locker, error) {
		return func(_ *redlock.Locker, err error) {
			t.Helper()
			if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want an ErrConfig with %q", err, text)
			}
		}
	}
	bestEffort := redlock.WithBestEffort()
	assertConfigError("is nil")(redlock.NewUniversal(nil))
	assertConfigError("is nil")(redlock.NewUniversal((*redis.ClusterClient)(nil)))
	assertConfigError("is nil")(redlock.NewCluster(nil, redlock.ClusterOptions{}, bestEffort))
	assertConfigError("WithBestEffort")(redlock.NewUniversal(ring))
	assertConfigError("do not set Voters")(redlock.NewCluster(cluster, redlock.ClusterOptions{Voters: 3}, bestEffort))
	_, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
		return redlock.NewUniversal(cluster, inGroup, bestEffort)
	})
	assertConfigError("or use groups")(nil, err)
}
