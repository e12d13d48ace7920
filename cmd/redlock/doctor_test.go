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

// compareDoctorWithLock implements the script command "compare". Doctor runs first, because TryLock modifies the nodes.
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
	status, stdout, stderr = s.runRedlock(nil, []string{"doctor"})
	if writes := countWrites(); writes != writesBefore {
		s.t.Errorf("the write count changed from %s to %s while doctor ran", writesBefore, writes)
	}
	var report struct{ Usable bool }
	require.NoError(s.t, json.Unmarshal([]byte(stdout), &report))
	if err := s.tryLockAsNewClient(); report.Usable != (err == nil) {
		s.t.Errorf("TryLock returned %v, but doctor says:\n%s", err, stdout)
	}
	return status, stdout, stderr
}

// tryLockAsNewClient acquires and releases a lock with a new Locker, and then closes the Locker.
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
	balancer, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer balancer.Close()
	go func() {
		for i := 0; ; i++ {
			client, err := balancer.Accept()
			if err != nil {
				return
			}
			if server, err := net.Dial("tcp", fleet.Node(i%3).Addr()); err == nil {
				go func() {
					_, _ = io.Copy(server, client)
					_ = server.Close()
				}()
				go func() {
					_, _ = io.Copy(client, server)
					_ = client.Close()
				}()
			}
		}
	}()
	newScript(t, nil).requireOutput(fmt.Sprintf("redlock doctor --node-timeout 10s --nodes redis://%s | json verdict nodes.0.state findings.0", balancer.Addr()),
		"verdict: *failing*\n*unusable*\n*problem*routes to multiple masters*Service per master*\nexit 1")
}

func TestDoctorAcceptsMiniredis(t *testing.T) {
	t.Parallel()
	newScript(t, nil).requireOutput("redlock doctor --node-timeout 10s --nodes redis://"+miniredis.RunT(t).Addr()+" | json verdict findings.0",
		"verdict: *ok, with warnings*\n*warning*is miniredis*")
}

// Doctor writes nothing, not even on a node where a lock would begin a quarantine. It also does not mistake a backup
// for a restart. The script command "node 12 restarted" restarts the first and second nodes.
func TestDoctorIsReadOnly(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	ctx := t.Context()
	s.run("nodes 3 processes durable")
	locker := s.mustOpenLocker()
	s.requireAcquired(locker.Lock(ctx, "a"))
	require.NoError(t, s.locks["a"].Unlock(ctx))
	require.NoError(t, locker.Close())
	s.run("node 12 restarted")
	info := func(n *redlocktest.Node, field string) string {
		return regexp.MustCompile(field + `:\w+`).FindString(n.Client().Info(ctx).Val())
	}
	const changes = "rdb_changes_since_last_save"
	oldReplicationID := info(s.Node(2), "master_replid")
	backup, err := net.Dial("tcp", s.Node(2).Addr()) // This makes a backup as redis-cli --rdb does.
	require.NoError(t, err)
	defer backup.Close()
	_, _ = backup.Write([]byte("SYNC\r\n"))
	require.Eventually(t, clitest.HangTimeout, "the backup is complete and the replication ID has changed", func() bool {
		return strings.HasSuffix(info(s.Node(2), changes), ":0") && info(s.Node(2), "master_replid") != oldReplicationID
	})
	writes := func() (all string) {
		for _, n := range s.Nodes() {
			all += info(n, changes) + n.Client().Get(ctx, keyspace.Epoch).String() + n.Client().DBSize(ctx).String()
		}
		return all
	}
	before := writes()
	s.requireOutput("redlock doctor --node-timeout 10s | json verdict nodes.0.state nodes.2.state findings.0",
		"verdict: *waiting*\n*restarted*\n*votes*\n*warning*has restarted, failed over or lost its data*\nexit 1")
	if after := writes(); after != before {
		t.Errorf("doctor modified the nodes; before and after:\n%s\n%s", before, after)
	}
}
