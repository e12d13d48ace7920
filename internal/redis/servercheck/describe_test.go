package servercheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// refusal is an error as a server sends it.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) RedisError()     {}

func refuses(text string) wire.Result { return wire.Result{Err: refusal(text)} }

func says(value any) wire.Result { return wire.Result{Value: value} }

var hangsUp = wire.Result{Err: io.EOF}

// fakeServer has the result of each command. Scripts go by the names that nameOf gives them.
type fakeServer map[string]wire.Result

func nameOf(command []any) string {
	switch {
	case command[0] != "eval":
		return strings.TrimSpace(fmt.Sprintln(command...))
	case command[1] == serverNameProbe:
		return "name"
	case command[1] == publishProbe:
		return "publish"
	case command[1] == wire.EmptyScript()[1]:
		return fmt.Sprint(command[2], " keys")
	case slices.Contains(command, "INFO"):
		return "commands with INFO"
	}
	return "commands"
}

func (fakeServer) Close(bool) {}

func (fakeServer) ChecksReplies() bool { return true }

func (s fakeServer) Do(_ context.Context, commands [][]any, results []wire.Result) error {
	for i, command := range commands {
		results[i] = s[nameOf(command)]
	}
	return nil
}

// masterWith returns a healthy master, but for these results.
func masterWith(changes fakeServer) fakeServer {
	server := fakeServer{
		"info server":        says("redis_version:7.2.0\r\nredis_mode:standalone\r\nrun_id:process\r\n"),
		"info replication":   says("role:master\r\nmaster_replid:abc\r\n"),
		"info memory":        says("maxmemory:0\r\n"),
		"info stats":         says("evicted_keys:0\r\n"),
		"commands":           says([]any{}),
		"commands with INFO": says([]any{}),
		"0 keys":             says(int64(0)),
		"2 keys":             says(int64(2)),
		"publish":            says("number"),
	}
	maps.Copy(server, changes)
	return server
}

// verdict is what a check makes of a server. The zero value accepts it.
type verdict struct {
	// says is a part of the error.
	says string
	// isConfig means that somebody has to change a setting, and suitsBestEffort that best effort is a way out.
	isConfig, suitsBestEffort bool
}

func passing(text string) verdict  { return verdict{says: text} }
func unusable(text string) verdict { return verdict{says: text, isConfig: true} }
func unsafe(text string) verdict   { return verdict{says: text, isConfig: true, suitsBestEffort: true} }

var stray = passing("a different request")

func (v verdict) check(t *testing.T, name string, err error) {
	t.Helper()
	text := fmt.Sprint(err)
	matches := (err == nil) == (v.says == "") && strings.Contains(text, v.says)
	if !matches || errors.Is(err, nodeerror.ErrConfig) != v.isConfig || strings.Contains(text, "WithBestEffort") != v.suitsBestEffort {
		t.Errorf("%s: got %v, want %+v", name, err, v)
	}
}

const (
	loading   = "LOADING Redis is loading the dataset in memory"
	busy      = "BUSY Redis is busy running a script"
	crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"
	needsKey  = "ERR Lua scripts without any input keys are not supported"
)

func TestWhichServersMayHoldGuardedLocks(t *testing.T) {
	t.Parallel()
	const probe = "commands with INFO"
	for name, c := range map[string]struct {
		changes fakeServer
		want    verdict
	}{
		"a master":                {},
		"optional INFO is denied": {changes: fakeServer{"info memory": refuses("ERR"), "info stats": refuses("ERR")}},
		"optional INFO is lost":   {fakeServer{"info stats": hangsUp}, passing("EOF")},
		"a reply is missing":      {fakeServer{"info replication": {}}, passing("no reply")},
		"a Sentinel":              {fakeServer{"info server": says("server_mode:sentinel")}, unusable("Sentinel")},
		"a loading server":        {fakeServer{"info server": refuses(loading)}, passing(loading)},
		"INFO is renamed":         {fakeServer{"info server": refuses("ERR unknown command 'info'")}, unsafe("command INFO")},
		"Envoy":                   {fakeServer{"info server": refuses("invalid request")}, unsafe("command INFO")},
		"SELECT is unknown":       {fakeServer{"info server": refuses("ERR unknown command `select`")}, unusable("command SELECT")},
		"another section":         {fakeServer{"info server": says("txt:# Memory\r\n")}, stray},
		"a list for INFO":         {fakeServer{"info memory": says([]any{})}, stray},
		"fixed sections":          {changes: fakeServer{"info memory": says("# Server\n# Stats")}},
		"no role":                 {fakeServer{"info replication": says("")}, unsafe("does not report a role")},
		"no ID":                   {fakeServer{"info replication": says("role:master\nmaster_replid:000")}, unsafe("does not report master_replid")},
		"two shards":              {fakeServer{"info replication": says("role:master\nmaster_replid:a\nmaster_replid:b")}, unsafe("multiple servers")},
		"EVAL is renamed":         {fakeServer{probe: refuses("ERR Unknown command 'eval'")}, unusable("require Lua scripting")},
		"scripts are off":         {fakeServer{probe: refuses("ERR scripting is disabled")}, unusable("require Lua scripting")},
		"the network is off":      {fakeServer{probe: {Err: errors.New("interface disabled")}, "0 keys": refuses(needsKey)}, passing("interface")},
		"serverless":              {fakeServer{probe: refuses(needsKey), "0 keys": refuses(needsKey)}, unsafe("a key in every script")},
		"busy for a moment":       {fakeServer{probe: refuses(busy)}, passing(busy)},
		"busy for long":           {fakeServer{probe: refuses(busy), "0 keys": refuses(busy)}, passing(busy)},
		"busy, and then gone":     {fakeServer{probe: refuses(busy), "0 keys": hangsUp}, passing(busy)},
		"scripts lack INFO":       {fakeServer{probe: says([]any{"INFO"})}, unsafe("?guard=witness")},
		"scripts lack TIME":       {fakeServer{probe: says([]any{"TIME"})}, unsafe("cannot call TIME")},
		"scripts lack ZADD":       {fakeServer{probe: says([]any{"ZADD", "ZREM"})}, unsafe("cannot call ZADD ZREM")},
		"scripts lack SET":        {fakeServer{probe: says([]any{"SET", "ZADD"})}, unusable("cannot call SET ZADD")},
	} {
		d, err := Describe(t.Context(), masterWith(c.changes), &protocol.Rules{Guard: true})
		if err == nil {
			err = errors.Join(d.CheckCommands(), d.CheckDataIdentity(false))
		}
		c.want.check(t, name, err)
	}
}

func TestINFOInScriptsIsProbedOnlyForAGuard(t *testing.T) {
	t.Parallel()
	server := masterWith(fakeServer{"commands with INFO": says([]any{"INFO"})})
	for _, rules := range []protocol.Rules{{}, {Guard: true}, {Witness: true}} {
		d, err := Describe(t.Context(), server, &rules)
		require.Equal(t, "error", err, nil)
		require.Equal(t, fmt.Sprintf("%+v needs a witness", rules), d.NeedsWitness, rules.Guard || rules.Witness)
		require.Equal(t, "it is a master", d.IsMaster, true)
		require.Equal(t, "a witness serves", d.CheckDataIdentity(true), nil)
	}
}

func TestTheShortDescriptionJudgesTheGuardAlike(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		changes fakeServer
		want    verdict
	}{
		"a master":          {},
		"miniredis":         {fakeServer{"info replication": refuses("section (replication) is not supported")}, unsafe("master_replid")},
		"a loading server":  {fakeServer{"commands with INFO": refuses(loading)}, passing(loading)},
		"scripts lack INFO": {fakeServer{"commands with INFO": says([]any{"INFO"})}, unsafe("?guard=witness")},
	} {
		d, err := DescribeForGuard(t.Context(), masterWith(c.changes))
		if err == nil {
			err = d.CheckDataIdentity(false)
		}
		c.want.check(t, name, err)
	}
}

func TestWhichServersMayHoldBestEffortLocks(t *testing.T) {
	t.Parallel()
	const noPermission = "NOPERM No permissions to access a key"
	for name, c := range map[string]struct {
		changes fakeServer
		want    verdict
	}{
		"a Sentinel":       {fakeServer{"info server": says("redis_mode:sentinel")}, unusable("Sentinel")},
		"another section":  {fakeServer{"info server": says("# Replication")}, stray},
		"swapped probes":   {fakeServer{"0 keys": says(int64(2)), "2 keys": refuses(needsKey)}, stray},
		"INFO for a probe": {fakeServer{"publish": says("# Server\n")}, stray},
		"a lost reply":     {fakeServer{"publish": hangsUp}, passing("EOF")},
		"a missing reply":  {fakeServer{"publish": {}}, passing("no reply")},
		"a loading server": {fakeServer{"0 keys": refuses(loading)}, passing(loading)},
		"a busy server":    {fakeServer{"0 keys": refuses(busy)}, passing(busy)},
		"EVAL is denied":   {fakeServer{"0 keys": refuses(noPermission), "2 keys": refuses(noPermission)}, passing(noPermission)},
		"EVAL is renamed": {
			fakeServer{"0 keys": refuses("ERR unknown command 'eval' '0'"), "2 keys": refuses("ERR unknown command 'eval' '2'")},
			unusable("require Lua scripting"),
		},
	} {
		_, err := DescribeForBestEffort(t.Context(), masterWith(c.changes), "")
		c.want.check(t, name, err)
	}
}

func TestWhatBestEffortLearnsOfAServer(t *testing.T) {
	t.Parallel()
	type facts struct {
		placement                             keyspace.Placement
		runID                                 string
		isReplica, inCluster, refusesMessages bool
	}
	for name, c := range map[string]struct {
		changes fakeServer
		want    facts
	}{
		"a master":            {nil, facts{runID: "process"}},
		"a replica":           {fakeServer{"info replication": says("slave_read_only:1")}, facts{runID: "process", isReplica: true}},
		"INFO is denied":      {fakeServer{"info server": refuses("NOPERM"), "info replication": refuses("NOPERM")}, facts{}},
		"channels are denied": {fakeServer{"publish": says("table")}, facts{runID: "process", refusesMessages: true}},
		"hidden hash slots":   {fakeServer{"2 keys": refuses(crossSlot)}, facts{runID: "process", placement: keyspace.ByHashTag}},
		"a proxy":             {fakeServer{"0 keys": refuses(needsKey)}, facts{placement: keyspace.ByProxy}},
		"a proxy that denies the keys of the probe": {
			fakeServer{"0 keys": refuses(needsKey), "2 keys": refuses("NOPERM")}, facts{placement: keyspace.ByProxy},
		},
		"a cluster that denies the keys of the probe": {
			fakeServer{"info server": says("redis_mode:cluster"), "2 keys": refuses("NOPERM")}, facts{placement: keyspace.ByHashTag, inCluster: true},
		},
	} {
		d, err := DescribeForBestEffort(t.Context(), masterWith(c.changes), "")
		require.Equal(t, name, err, nil)
		require.Equal(t, name, facts{d.Placement, d.RunID, !d.IsMaster, d.InCluster, d.RefusesMessages}, c.want)
	}
}

func setting(name, value string) wire.Result { return says([]any{name, value}) }

func TestOnlyAnAnswerShowsThatTheClusterNodeTimeoutIsHidden(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		result  wire.Result
		timeout time.Duration
		want    verdict
	}{
		"told":    {setting("cluster-node-timeout", "1"), time.Millisecond, verdict{}},
		"zero":    {setting("cluster-node-timeout", "0"), 0, unsafe("?cluster_node_timeout=")},
		"empty":   {says([]any{}), 0, unsafe("?cluster_node_timeout=")},
		"denied":  {refuses("NOPERM"), 0, unsafe("?cluster_node_timeout=")},
		"lost":    {hangsUp, 0, passing("EOF")},
		"loading": {refuses(loading), 0, passing(loading)},
		"busy":    {refuses(busy), 0, passing(busy)},
	} {
		timeout, err := ClusterNodeTimeout(t.Context(), fakeServer{"config get cluster-node-timeout": c.result}, driver.HashSlot{})
		c.want.check(t, name, err)
		require.Equal(t, name, timeout, c.timeout)
	}
}

func TestFailoverLagNeedsBothSettings(t *testing.T) {
	t.Parallel()
	const replicas, maxLag = "min-replicas-to-write", "min-replicas-max-lag"
	for name, c := range map[string]struct {
		replicas, maxLag wire.Result
		lag              time.Duration
		want             verdict
	}{
		"the lowest values": {setting(replicas, "1"), setting(maxLag, "1"), 3 * time.Second, verdict{}},
		"no replica":        {setting(replicas, "0"), setting(maxLag, "1"), 0, unsafe("would continue to grant")},
		"swapped replies":   {setting(maxLag, "10"), setting(replicas, "1"), 0, stray},
		"no bound":          {setting(replicas, "1"), setting(maxLag, "0"), 0, unsafe("no limit on replication lag")},
		"denied":            {refuses("NOPERM"), refuses("NOPERM"), 0, passing("+config|get")},
	} {
		server := fakeServer{"config get min-replicas-to-write": c.replicas, "config get min-replicas-max-lag": c.maxLag}
		lag, err := FailoverLag(t.Context(), server)
		c.want.check(t, name, err)
		require.Equal(t, name, lag, c.lag)
	}
}

func TestAClusterViewSkipsBrokenLinesButNeedsATime(t *testing.T) {
	t.Parallel()
	server := fakeServer{
		"cluster nodes": says("\nb b:1@2 master - 0 0 1\na a:1@2 myself,master - 0 0 1 connected 0-x 3 5-7\n"),
		"time":          says([]any{"100", "7"}),
	}
	view, err := ReadClusterView(t.Context(), server)
	require.Equal(t, "error", err, nil)
	require.Equal(t, "members", len(view.Members), 1)
	require.Equal(t, "hash slots", view.Myself().slotCount(), 4)
	require.Equal(t, "time", view.Now.UnixMicro(), 100_000_007)

	server["time"] = says("OK")
	_, err = ReadClusterView(t.Context(), server)
	passing("unexpected reply OK to TIME").check(t, "a rewritten time", err)
	server["cluster nodes"] = refuses("ERR This instance has cluster support disabled")
	_, err = ReadClusterView(t.Context(), server)
	unusable("not part of a Redis Cluster").check(t, "no cluster", err)
}

func TestBestEffortSeesTheReplicationOfAServer(t *testing.T) {
	t.Parallel()
	d, err := DescribeForBestEffort(t.Context(), masterWith(nil), "")
	require.Equal(t, "error", err, nil)
	require.Equal(t, "ID", d.Replication().ID, "abc")
}

func TestOnlyABacklogWithASizeUsesMemory(t *testing.T) {
	t.Parallel()
	for info, uses := range map[string]bool{"": false, "mem_replication_backlog:0": false, "mem_replication_backlog:9": true} {
		require.Equal(t, info, UsesMemoryForReplication(info), uses)
	}
}

func TestOnlyMiniredisIsTakenForIt(t *testing.T) {
	unsupported := refuses("section (server) is not supported")
	for title, c := range map[string]struct {
		info, name wire.Result
		want       bool
	}{
		"miniredis":                      {unsupported, says("miniredis"), true},
		"a hook that adds to errors":     {refuses("section (server) is not supported (in INFO)"), says("miniredis"), true},
		"Redis behind a proxy":           {unsupported, refuses("ERR This Redis command is not allowed from script"), false},
		"another server with that error": {unsupported, says("redis"), false},
		"a lost connection":              {unsupported, hangsUp, false},
		"a user without INFO":            {refuses("NOPERM no permissions to run the 'info' command"), says("miniredis"), false},
		"a node of redlocktest":          {says("run_id:process"), says("miniredis"), false},
	} {
		server := masterWith(fakeServer{"info server": c.info, "name": c.name})
		got, err := Describe(t.Context(), server, &protocol.Rules{Guard: true})
		if got.IsMiniredis != c.want {
			t.Errorf("%s: IsMiniredis is %v, with the error %v", title, got.IsMiniredis, err)
		}
		if c.info.Err != nil && got.CheckDataIdentity(true) == nil {
			t.Errorf("%s: the server counts as fit for the restart guard", title)
		}
	}
}
