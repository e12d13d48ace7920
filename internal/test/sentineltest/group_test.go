package sentineltest_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

func TestGroupKeepsRolesAndDataThroughAFailoverAndARestart(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2, Password: "secret", Settings: []string{"repl-diskless-sync-delay 0"}})
	client := redis.NewFailoverClient(group.FailoverOptions())
	defer client.Close()
	require.NoError(t, client.Set(t.Context(), "key", "value", 0).Err())

	old := group.Master()
	promoted, err := group.FailOver()
	require.NoError(t, err)
	for _, sentinel := range group.Sentinels() {
		// With the default periods, the Sentinels would take ten seconds to make the old master a replica.
		require.NoError(t, sentinel.Client().Do(t.Context(), "SENTINEL", "DEBUG", "PUBLISH-PERIOD", 500, "INFO-PERIOD", 500).Err())
	}
	require.NoError(t, group.AwaitHealthy())
	if promoted == old || group.Master() != promoted || old.Info("role") != "slave" {
		t.Fatalf("after the failover %s is the master, and the old master %s is a %s", group.Master().Addr(), old.Addr(), old.Info("role"))
	}

	promoted.Stop()
	if promoted.Running() {
		t.Fatal("the server is still running after Stop")
	}
	require.NoError(t, promoted.Start())
	if role := promoted.Info("role"); role != "master" {
		t.Errorf("the promoted server came back as a %s", role)
	}
	require.NoError(t, promoted.Client().Get(t.Context(), "key").Err())
}
