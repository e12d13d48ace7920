package acceptance_test

// These tests cover how a client finds the master of a replicated group.

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// replicatedGroup returns a master with two replicas behind three Sentinels.
func replicatedGroup(t *testing.T) (*fixture, *sentineltest.Group) {
	t.Parallel()
	slowtest.SkipUnlessEnabled(t)
	takeServerSlot(t)
	settings := []string{"repl-diskless-sync-delay 0", "min-replicas-to-write 1"}
	return &fixture{T: t}, sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2, Settings: settings})
}

// When the only listed Sentinel dies, the Locker finds the master through the Sentinels that it has discovered. This
// needs no more permissions than go-redis does.
func TestDiscoveredSentinelsReplaceTheListedOne(tt *testing.T) {
	t, group := replicatedGroup(tt)
	for _, sentinel := range group.Sentinels() {
		require.NoError(t, sentinel.Client().Do(t.ctx(), "ACL", "SETUSER", "app", "on", ">secret", "-@all",
			"+sentinel|get-master-addr-by-name", "+sentinel|sentinels").Err())
	}
	listed := group.Sentinels()[0]
	address := "redis+sentinel://" + listed.Addr() + "/" + sentineltest.MasterName
	var lockers []*redlock.Locker
	for _, credentials := range []string{"", "?sentinel_username=app&sentinel_password=secret"} {
		locker := t.lockerFromURLs([]string{address + credentials}, minuteTTL, redlock.WithoutRestartGuard(),
			redlock.WithoutFencing())
		t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
		lockers = append(lockers, locker)
	}

	listed.Kill()
	require.NoError(t, group.Master().Client().Do(t.ctx(), "CLIENT", "KILL", "TYPE", "normal").Err())
	for _, locker := range lockers {
		t.mustUnlock(t.mustLock(locker.Lock(t.ctx(), "lock:a")))
	}
}

// A Locker warns once if it uses the restart guard and addresses a master with replicas directly, without Sentinel.
func TestNodeHasReplicasWarning(tt *testing.T) {
	t, group := replicatedGroup(tt)
	plain := "redis://" + group.Master().Addr()
	for address, wanted := range map[string]int{plain: 1, plain + "?guard=off": 0, group.URL(): 0} {
		var events eventRecorder
		locker := t.lockerFromURLs([]string{address}, minuteTTL, events.observer(redlock.NodeHasReplicas))
		for range 2 { // Each connection has a handshake.
			require.Eventually(t, hangTimeout, "the master answers", func() bool {
				return errOf(locker.Inspect(t.ctx(), "lock:a")) == nil
			})
			require.NoError(t, group.Master().Client().Do(t.ctx(), "CLIENT", "KILL", "TYPE", "normal").Err())
		}
		require.NoError(t, locker.Close())
		warnings := events.ofKind(redlock.NodeHasReplicas)
		t.assertTrue(len(warnings) == wanted, "%s: %v", address, warnings)
		for _, warning := range warnings {
			t.assertTrue(strings.Contains(warning.Err.Error(), "redis+sentinel://"), "%v", warning.Err)
		}
	}
}
