package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// compareDoctorWithLock is the script command "compare". The doctor goes first, because a lock changes the nodes.
func (s *script) compareDoctorWithLock() (status int, stdout, stderr string) {
	ctx := s.t.Context()
	countWrites := func() string {
		infoCommand := "INFO"
		if s.vars["endpoint1"] != "" {
			infoCommand = serviceproxy.InfoCommand
		}
		info, err := s.Node(0).Client().Do(ctx, infoCommand, "persistence").Text()
		require.NoError(s.t, err)
		return servercheck.InfoField(info, "rdb_changes_since_last_save")
	}
	writesBefore := countWrites()
	status, stdout, stderr = s.redlock(nil, []string{"doctor"})
	if writes := countWrites(); writes != writesBefore {
		s.t.Errorf("the count of writes has gone from %s to %s while doctor ran", writesBefore, writes)
	}
	var report struct{ Usable bool }
	require.NoError(s.t, json.Unmarshal([]byte(stdout), &report))
	if err := s.tryLockAsNewClient(); report.Usable != (err == nil) {
		s.t.Errorf("TryLock ends with %v, but doctor says:\n%s", err, stdout)
	}
	return status, stdout, stderr
}

// tryLockAsNewClient makes one attempt to lock with a Locker of its own, and leaves no client behind.
func (s *script) tryLockAsNewClient() error {
	locker, err := redlock.Open(redlock.SplitNodes(s.vars["nodes"]), redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		return err
	}
	defer locker.Close()
	lock, err := locker.TryLock(s.t.Context(), "compare")
	if err != nil {
		return err
	}
	return lock.Unlock(s.t.Context())
}

// Doctor detects one address that leads to several masters, as a Kubernetes Service does. In this test
// each new connection goes to the next master.
func TestDoctorBalancer(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	front, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer front.Close()
	go func() {
		for i := 0; ; i++ {
			near, err := front.Accept()
			if err != nil {
				return
			}
			if far, err := net.Dial("tcp", fleet.Node(i%3).Addr()); err == nil {
				go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
				go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
			}
		}
	}()
	newScript(t, nil).play(fmt.Sprintf("redlock doctor --node-timeout 10s --nodes redis://%s | json verdict nodes.0.state findings.0", front.Addr()),
		"verdict: *failing*\n*unusable*\n*problem*routes to multiple masters*Service per master*\nexit 1")
}

func TestDoctorAcceptsMiniredis(t *testing.T) {
	t.Parallel()
	newScript(t, nil).play("redlock doctor --node-timeout 10s --nodes redis://"+miniredis.RunT(t).Addr()+" | json verdict findings.0",
		"verdict: *ok, with warnings*\n*warning*is miniredis*")
}

// Doctor writes nothing, not even on a node where a lock would begin a quarantine. It also does not
// mistake a backup for a restart.
func TestDoctorReads(t *testing.T) {
	t.Parallel()
	b, ctx := newScript(t, nil), t.Context()
	b.play("nodes 3 processes durable", "")
	l := b.openLocker()
	b.noteAcquired(l.Lock(ctx, "a"))
	require.NoError(t, l.Close())
	b.play("node 12 restarted", "")
	info := func(n *redlocktest.Node, field string) string {
		return regexp.MustCompile(field + `:\w+`).FindString(n.Client().Info(ctx).Val())
	}
	const changes = "rdb_changes_since_last_save"
	was := info(b.Node(2), "master_replid")
	backup, err := net.Dial("tcp", b.Node(2).Addr()) // This makes a backup as redis-cli --rdb does.
	require.NoError(t, err)
	defer backup.Close()
	_, _ = backup.Write([]byte("SYNC\r\n"))
	clitest.Eventually(t, "it is made, and the data has a new identity", func() bool {
		return strings.HasSuffix(info(b.Node(2), changes), ":0") && info(b.Node(2), "master_replid") != was
	})
	writes := func() (all string) {
		for _, n := range b.Nodes() {
			all += info(n, changes) + n.Client().Get(ctx, keyspace.Epoch).String() + n.Client().DBSize(ctx).String()
		}
		return all
	}
	before := writes()
	b.play("redlock doctor --node-timeout 10s | json verdict nodes.0.state nodes.2.state findings.0",
		"verdict: *waiting*\n*restarted*\n*votes*\n*warning*has restarted, failed over or lost its data*\nexit 1")
	if after := writes(); after != before {
		t.Errorf("doctor has written:\n%s\n%s", before, after)
	}
}
