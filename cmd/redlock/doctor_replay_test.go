package main

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// skipsWritesInReplay restarts a server whose default user may access no key, and reports whether the server has lost
// the writes of a script despite its append-only file.
func skipsWritesInReplay(t *testing.T) bool {
	ctx := t.Context()
	users := strings.Fields("--user default on nopass +@all --user app on nopass ~* +@all")
	durable := redlocktest.Persist(redlocktest.Always)
	fleet := redlocktest.New(t, 1, redlocktest.Processes(), durable, redlocktest.Args(users...))
	server := fleet.Node(0)
	app := redis.NewClient(&redis.Options{Addr: server.Addr(), Username: "app", Password: "any"})
	defer app.Close()
	require.NoError(t, app.Eval(ctx, "redis.call('SET', 'a', 1) return redis.call('SET', 'b', 1)", nil).Err())
	server.Kill()
	server.Restart()
	keys, err := server.Client().DBSize(ctx).Result()
	require.NoError(t, err)
	return keys == 0
}

// Doctor reports a restricted default user if, and only if, the installed server version loses data because of it.
func TestDoctorReportsRestrictedDefaultUser(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	const (
		healthy    = "verdict: \"new\"\nfindings.0.text: \"a quorum requires 1 of 1 *"
		losesLocks = "verdict: \"degraded\"\nfindings.0.text: \"a restart would lose locks *user default off ~* +@all*\nexit 1"
		losesTTLs  = "verdict: \"degraded\"\nfindings.0.text: \"a restart would lose writes, *+pexpireat *\nexit 1"
		unknown    = "verdict: \"new\"\nfindings.0.text: \"cannot check whether locks survive *ACL SETUSER app +acl|dryrun*"
	)
	affected := skipsWritesInReplay(t)
	s := newScript(t, nil)
	s.run("nodes 1 processes durable new")
	s.run("node 1 ACL SETUSER admin on nopass +@all")
	admin := redis.NewClient(&redis.Options{Addr: s.Node(0).Addr(), Username: "admin", Password: "any"})
	defer admin.Close()
	for _, test := range []struct {
		login, appRules, defaultRules, want string
	}{
		{"app", "", "off ~* +@all", healthy},
		{"app", "", "off ~lock:* ~redlock:* +@all", healthy},
		{"app", "", "off", losesLocks},
		{"app", "", "on nopass +ping", losesLocks},
		{"app", "", "off ~lock:* +@all", losesLocks},
		{"app", "", "off ~redlock:* +@all", losesLocks},
		{"app", "", "off ~* +@all -zadd", losesLocks},
		{"app", "", "off ~* +@all -select", losesLocks},
		{"app", "-acl", "off ~* +@all", unknown},
		{"default", "", "on nopass ~* &* +@all -acl", healthy},
		{"default", "", "on nopass ~* &* +@all -acl -pexpireat", losesTTLs},
	} {
		appRules := strings.Fields("reset on nopass ~* &* +@all " + test.appRules)
		require.NoError(t, admin.ACLSetUser(t.Context(), "app", appRules...).Err())
		defaultRules := strings.Fields("reset " + test.defaultRules)
		require.NoError(t, admin.ACLSetUser(t.Context(), "default", defaultRules...).Err())
		if !affected {
			test.want = healthy
		}
		t.Logf("%+v", test)
		s.vars["nodes"] = "redis://" + test.login + ":hunter2@" + s.Node(0).Addr()
		s.requireOutput("redlock doctor --prefix lock: | json verdict findings.0.text", test.want)
	}
}
