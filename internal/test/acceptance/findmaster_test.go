package acceptance_test

// How a client finds the master of a replicated group.

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// replicatedGroup returns a master with two replicas behind three Sentinels.
func replicatedGroup(t *testing.T) (*bed, *sentineltest.Group) {
	t.Parallel()
	slowtest.SkipUnlessEnabled(t)
	takeServerSlot(t)
	settings := []string{"repl-diskless-sync-delay 0", "min-replicas-to-write 1"}
	return &bed{T: t}, sentineltest.NewGroup(t, sentineltest.Config{Replicas: 2, Settings: settings})
}

// A Sentinel that the address does not list leads to the master, also for a user with no more rights than go-redis needs.
func TestUnlistedSentinelsStandIn(tt *testing.T) {
	t, group := replicatedGroup(tt)
	for _, sentinel := range group.Sentinels() {
		t.ok(sentinel.Client().Do(t.ctx(), "ACL", "SETUSER", "app", "on", ">secret", "-@all",
			"+sentinel|get-master-addr-by-name", "+sentinel|sentinels").Err())
	}
	listed := group.Sentinels()[0]
	address := "redis+sentinel://" + listed.Addr() + "/" + sentineltest.MasterName
	var lockers []*redlock.Locker
	for _, login := range []string{"", "?sentinel_username=app&sentinel_password=secret"} {
		l := t.lockerAt([]string{address + login}, long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		t.unlock(t.try(l, "lock:a"))
		lockers = append(lockers, l)
	}

	listed.Kill()
	t.ok(group.Master().Client().Do(t.ctx(), "CLIENT", "KILL", "TYPE", "normal").Err())
	for _, l := range lockers {
		t.unlock(t.got(l.Lock(t.ctx(), "lock:a")))
	}
}

// Only a plain address of a master with replicas gets the warning, and each Locker gives it once.
func TestWarningOfReplicas(tt *testing.T) {
	t, group := replicatedGroup(tt)
	plain := "redis://" + group.Master().Addr()
	for address, wanted := range map[string]int{plain: 1, plain + "?guard=off": 0, group.URL(): 0} {
		var events witness
		l := t.lockerAt([]string{address}, long, events.watch(redlock.NodeHasReplicas))
		for range 2 { // Each connection has a handshake.
			t.eventually("the master answers", func() bool { return errOf(l.Inspect(t.ctx(), "lock:a")) == nil })
			t.ok(group.Master().Client().Do(t.ctx(), "CLIENT", "KILL", "TYPE", "normal").Err())
		}
		t.ok(l.Close())
		warnings := events.of(redlock.NodeHasReplicas)
		t.check(len(warnings) == wanted, "%s: %v", address, warnings)
		for _, warning := range warnings {
			t.check(strings.Contains(warning.Err.Error(), "redis+sentinel://"), "%v", warning.Err)
		}
	}
}
