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

// serverError is an error reply from a Redis server.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

func errorReply(text string) wire.Result { return wire.Result{Err: serverError(text)} }

func valueReply(value any) wire.Result { return wire.Result{Value: value} }

var connectionLost = wire.Result{Err: io.EOF}

// fakeServer maps each command to its result. The probe scripts have short names: "name" reads the server's name,
// "publish" tries PUBLISH, "N keys" is an empty script with N keys, and "commands" and "commands with INFO" list the
// commands that scripts cannot call.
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

func (s fakeServer) Do(_ context.Context, commands [][]any, results []wire.Result) error {
	for i, command := range commands {
		results[i] = s[nameOf(command)]
	}
	return nil
}

// masterWith returns a healthy master with the given results overridden.
func masterWith(changes fakeServer) fakeServer {
	server := fakeServer{
		"info server":        valueReply("redis_version:7.2.0\r\nredis_mode:standalone\r\nrun_id:process\r\n"),
		"info replication":   valueReply("role:master\r\nmaster_replid:abc\r\n"),
		"info memory":        valueReply("maxmemory:0\r\n"),
		"info stats":         valueReply("evicted_keys:0\r\n"),
		"commands":           valueReply([]any{}),
		"commands with INFO": valueReply([]any{}),
		"0 keys":             valueReply(int64(0)),
		"2 keys":             valueReply(int64(2)),
		"publish":            valueReply("number"),
	}
	maps.Copy(server, changes)
	return server
}

// expectedError describes the error that a check must return. The zero value expects no error.
type expectedError struct {
	// wantText is a substring of the error message.
	wantText string
	// isConfig means that the error matches ErrConfig, and suggestsBestEffort that it mentions WithBestEffort.
	isConfig, suggestsBestEffort bool
}

func nonConfigError(text string) expectedError { return expectedError{wantText: text} }
func configError(text string) expectedError    { return expectedError{wantText: text, isConfig: true} }
func bestEffortAdvised(text string) expectedError {
	return expectedError{wantText: text, isConfig: true, suggestsBestEffort: true}
}

var strayReplyError = nonConfigError("a different request")

func (e expectedError) assertMatches(t *testing.T, name string, err error) {
	t.Helper()
	text := fmt.Sprint(err)
	matches := (err == nil) == (e.wantText == "") && strings.Contains(text, e.wantText)
	if !matches || errors.Is(err, nodeerror.ErrConfig) != e.isConfig || strings.Contains(text, "WithBestEffort") != e.suggestsBestEffort {
		t.Errorf("%s: got %v, want %+v", name, err, e)
	}
}

const (
	loading   = "LOADING Redis is loading the dataset in memory"
	busy      = "BUSY Redis is busy running a script"
	crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"
	needsKey  = "ERR Lua scripts without any input keys are not supported"
)

// Each case overrides some replies of a healthy master. The probe script returns the commands that scripts cannot call,
// and "0 keys" is an empty script without keys.
func TestWhichServersMayHoldGuardedLocks(t *testing.T) {
	t.Parallel()
	const probe = "commands with INFO"
	for name, c := range map[string]struct {
		changes fakeServer
		want    expectedError
	}{
		"a master":                {},
		"optional INFO is denied": {changes: fakeServer{"info memory": errorReply("ERR"), "info stats": errorReply("ERR")}},
		"optional INFO is lost":   {fakeServer{"info stats": connectionLost}, nonConfigError("EOF")},
		"a reply is missing":      {fakeServer{"info replication": {}}, nonConfigError("no reply")},
		"a Sentinel":              {fakeServer{"info server": valueReply("server_mode:sentinel")}, configError("Sentinel")},
		"a loading server":        {fakeServer{"info server": errorReply(loading)}, nonConfigError(loading)},
		"INFO is renamed":         {fakeServer{"info server": errorReply("ERR unknown command 'info'")}, bestEffortAdvised("command INFO")},
		"Envoy":                   {fakeServer{"info server": errorReply("invalid request")}, bestEffortAdvised("command INFO")},
		"SELECT is unknown":       {fakeServer{"info server": errorReply("ERR unknown command `select`")}, configError("command SELECT")},
		"another section":         {fakeServer{"info server": valueReply("txt:# Memory\r\n")}, strayReplyError},
		"a list for INFO":         {fakeServer{"info memory": valueReply([]any{})}, strayReplyError},
		"fixed sections":          {changes: fakeServer{"info memory": valueReply("# Server\n# Stats")}},
		"no role":                 {fakeServer{"info replication": valueReply("")}, bestEffortAdvised("does not report a role")},
		"no ID":                   {fakeServer{"info replication": valueReply("role:master\nmaster_replid:000")}, bestEffortAdvised("does not report master_replid")},
		"two shards":              {fakeServer{"info replication": valueReply("role:master\nmaster_replid:a\nmaster_replid:b")}, bestEffortAdvised("multiple servers")},
		"EVAL is renamed":         {fakeServer{probe: errorReply("ERR Unknown command 'eval'")}, configError("require Lua scripting")},
		"scripts are off":         {fakeServer{probe: errorReply("ERR scripting is disabled")}, configError("require Lua scripting")},
		"the network is off":      {fakeServer{probe: {Err: errors.New("interface disabled")}, "0 keys": errorReply(needsKey)}, nonConfigError("interface")},
		"serverless":              {fakeServer{probe: errorReply(needsKey), "0 keys": errorReply(needsKey)}, bestEffortAdvised("a key in every script")},
		"busy for a moment":       {fakeServer{probe: errorReply(busy)}, nonConfigError(busy)},
		"busy for long":           {fakeServer{probe: errorReply(busy), "0 keys": errorReply(busy)}, nonConfigError(busy)},
		"busy, and then gone":     {fakeServer{probe: errorReply(busy), "0 keys": connectionLost}, nonConfigError(busy)},
		"scripts lack INFO":       {fakeServer{probe: valueReply([]any{"INFO"})}, bestEffortAdvised("?guard=witness")},
		"scripts lack TIME":       {fakeServer{probe: valueReply([]any{"TIME"})}, bestEffortAdvised("cannot call TIME")},
		"scripts lack ZADD":       {fakeServer{probe: valueReply([]any{"ZADD", "ZREM"})}, bestEffortAdvised("cannot call ZADD ZREM")},
		"scripts lack SET":        {fakeServer{probe: valueReply([]any{"SET", "ZADD"})}, configError("cannot call SET ZADD")},
	} {
		d, err := Describe(t.Context(), masterWith(c.changes), &protocol.Rules{Guard: true})
		if err == nil {
			err = errors.Join(d.CheckCommands(), d.CheckDataIdentity(false))
		}
		c.want.assertMatches(t, name, err)
	}
}

// The probe script reports that scripts cannot call INFO. The restart guard then needs a witness, which is a key whose
// encoding reveals a restart.
func TestINFOInScriptsIsProbedOnlyForAGuard(t *testing.T) {
	t.Parallel()
	server := masterWith(fakeServer{"commands with INFO": valueReply([]any{"INFO"})})
	for _, rules := range []protocol.Rules{{}, {Guard: true}, {Witness: true}} {
		d, err := Describe(t.Context(), server, &rules)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%+v needs a witness", rules), d.NeedsWitness, rules.Guard || rules.Witness)
		require.Equal(t, "IsMaster", d.IsMaster, true)
		require.Equal(t, "CheckDataIdentity with a witness", d.CheckDataIdentity(true), nil)
	}
}

// Each case overrides some replies of a healthy master. "commands with INFO" is the probe script, which returns the
// commands that scripts cannot call.
func TestDescribeForGuard(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		changes fakeServer
		want    expectedError
	}{
		"a master":          {},
		"miniredis":         {fakeServer{"info replication": errorReply("section (replication) is not supported")}, bestEffortAdvised("master_replid")},
		"a loading server":  {fakeServer{"commands with INFO": errorReply(loading)}, nonConfigError(loading)},
		"scripts lack INFO": {fakeServer{"commands with INFO": valueReply([]any{"INFO"})}, bestEffortAdvised("?guard=witness")},
	} {
		d, err := DescribeForGuard(t.Context(), masterWith(c.changes))
		if err == nil {
			err = d.CheckDataIdentity(false)
		}
		c.want.assertMatches(t, name, err)
	}
}

// Each case overrides some replies of a healthy master. "0 keys" and "2 keys" are empty scripts with that many keys,
// and "publish" is a script that tries PUBLISH.
func TestWhichServersMayHoldBestEffortLocks(t *testing.T) {
	t.Parallel()
	const noPermission = "NOPERM No permissions to access a key"
	for name, c := range map[string]struct {
		changes fakeServer
		want    expectedError
	}{
		"a Sentinel":       {fakeServer{"info server": valueReply("redis_mode:sentinel")}, configError("Sentinel")},
		"another section":  {fakeServer{"info server": valueReply("# Replication")}, strayReplyError},
		"swapped probes":   {fakeServer{"0 keys": valueReply(int64(2)), "2 keys": errorReply(needsKey)}, strayReplyError},
		"INFO for a probe": {fakeServer{"publish": valueReply("# Server\n")}, strayReplyError},
		"a lost reply":     {fakeServer{"publish": connectionLost}, nonConfigError("EOF")},
		"a missing reply":  {fakeServer{"publish": {}}, nonConfigError("no reply")},
		"a loading server": {fakeServer{"0 keys": errorReply(loading)}, nonConfigError(loading)},
		"a busy server":    {fakeServer{"0 keys": errorReply(busy)}, nonConfigError(busy)},
		"EVAL is denied":   {fakeServer{"0 keys": errorReply(noPermission), "2 keys": errorReply(noPermission)}, nonConfigError(noPermission)},
		"EVAL is renamed": {
			fakeServer{"0 keys": errorReply("ERR unknown command 'eval' '0'"), "2 keys": errorReply("ERR unknown command 'eval' '2'")},
			configError("require Lua scripting"),
		},
	} {
		_, err := DescribeForBestEffort(t.Context(), masterWith(c.changes), "")
		c.want.assertMatches(t, name, err)
	}
}

// The key placement is inferred from whether the server accepts scripts with "0 keys" and with "2 keys". The "publish"
// script returns the Lua type of the result of PUBLISH, which is "table" for an error.
func TestDescribeForBestEffortDetectsServerProperties(t *testing.T) {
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
		"a replica":           {fakeServer{"info replication": valueReply("slave_read_only:1")}, facts{runID: "process", isReplica: true}},
		"INFO is denied":      {fakeServer{"info server": errorReply("NOPERM"), "info replication": errorReply("NOPERM")}, facts{}},
		"channels are denied": {fakeServer{"publish": valueReply("table")}, facts{runID: "process", refusesMessages: true}},
		"hidden hash slots":   {fakeServer{"2 keys": errorReply(crossSlot)}, facts{runID: "process", placement: keyspace.ByHashTag}},
		"a proxy":             {fakeServer{"0 keys": errorReply(needsKey)}, facts{placement: keyspace.ByProxy}},
		"a proxy that denies the keys of the probe": {
			fakeServer{"0 keys": errorReply(needsKey), "2 keys": errorReply("NOPERM")}, facts{placement: keyspace.ByProxy},
		},
		"a cluster that denies the keys of the probe": {
			fakeServer{"info server": valueReply("redis_mode:cluster"), "2 keys": errorReply("NOPERM")}, facts{placement: keyspace.ByHashTag, inCluster: true},
		},
	} {
		d, err := DescribeForBestEffort(t.Context(), masterWith(c.changes), "")
		require.Equal(t, name, err, nil)
		require.Equal(t, name, facts{d.Placement, d.RunID, !d.IsMaster, d.InCluster, d.RefusesMessages}, c.want)
	}
}

func configReply(name, value string) wire.Result { return valueReply([]any{name, value}) }

func TestClusterNodeTimeoutDistinguishesHiddenSettingFromTransientError(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		result  wire.Result
		timeout time.Duration
		want    expectedError
	}{
		"reported": {configReply("cluster-node-timeout", "1"), time.Millisecond, expectedError{}},
		"zero":     {configReply("cluster-node-timeout", "0"), 0, bestEffortAdvised("?cluster_node_timeout=")},
		"empty":    {valueReply([]any{}), 0, bestEffortAdvised("?cluster_node_timeout=")},
		"denied":   {errorReply("NOPERM"), 0, bestEffortAdvised("?cluster_node_timeout=")},
		"lost":     {connectionLost, 0, nonConfigError("EOF")},
		"loading":  {errorReply(loading), 0, nonConfigError(loading)},
		"busy":     {errorReply(busy), 0, nonConfigError(busy)},
	} {
		timeout, err := ClusterNodeTimeout(t.Context(), fakeServer{"config get cluster-node-timeout": c.result}, driver.HashSlot{})
		c.want.assertMatches(t, name, err)
		require.Equal(t, name, timeout, c.timeout)
	}
}

// The failover lag is how long a master may grant locks that its replica never receives: min-replicas-max-lag plus a
// margin of 2 s.
func TestFailoverLagNeedsBothSettings(t *testing.T) {
	t.Parallel()
	const replicas, maxLag = "min-replicas-to-write", "min-replicas-max-lag"
	for name, c := range map[string]struct {
		replicas, maxLag wire.Result
		lag              time.Duration
		want             expectedError
	}{
		"the lowest values": {configReply(replicas, "1"), configReply(maxLag, "1"), 3 * time.Second, expectedError{}},
		"no replica":        {configReply(replicas, "0"), configReply(maxLag, "1"), 0, bestEffortAdvised("would continue to grant")},
		"swapped replies":   {configReply(maxLag, "10"), configReply(replicas, "1"), 0, strayReplyError},
		"no bound":          {configReply(replicas, "1"), configReply(maxLag, "0"), 0, bestEffortAdvised("no limit on replication lag")},
		"denied":            {errorReply("NOPERM"), errorReply("NOPERM"), 0, nonConfigError("+config|get")},
	} {
		server := fakeServer{"config get min-replicas-to-write": c.replicas, "config get min-replicas-max-lag": c.maxLag}
		lag, err := FailoverLag(t.Context(), server)
		c.want.assertMatches(t, name, err)
		require.Equal(t, name, lag, c.lag)
	}
}

func TestAClusterViewSkipsBrokenLinesButNeedsATime(t *testing.T) {
	t.Parallel()
	server := fakeServer{
		"cluster nodes": valueReply("\nb b:1@2 master - 0 0 1\na a:1@2 myself,master - 0 0 1 connected 0-x 3 5-7\n"),
		"time":          valueReply([]any{"100", "7"}),
	}
	view, err := ReadClusterView(t.Context(), server)
	require.NoError(t, err)
	require.Equal(t, "members", len(view.Members), 1)
	require.Equal(t, "hash slots", view.Myself().slotCount(), 4)
	require.Equal(t, "time", view.Now.UnixMicro(), 100_000_007)

	server["time"] = valueReply("OK")
	_, err = ReadClusterView(t.Context(), server)
	nonConfigError("unexpected reply OK to TIME").assertMatches(t, "a rewritten time", err)
	server["cluster nodes"] = errorReply("ERR This instance has cluster support disabled")
	_, err = ReadClusterView(t.Context(), server)
	configError("not part of a Redis Cluster").assertMatches(t, "no cluster", err)
}

// The fake master reports master_replid:abc in INFO.
func TestBestEffortSeesTheReplicationOfAServer(t *testing.T) {
	t.Parallel()
	d, err := DescribeForBestEffort(t.Context(), masterWith(nil), "")
	require.NoError(t, err)
	require.Equal(t, "ID", d.Replication().ID, "abc")
}

func TestOnlyABacklogWithASizeUsesMemory(t *testing.T) {
	t.Parallel()
	for info, uses := range map[string]bool{"": false, "mem_replication_backlog:0": false, "mem_replication_backlog:9": true} {
		require.Equal(t, info, UsesMemoryForReplication(info), uses)
	}
}

func TestMiniredisDetection(t *testing.T) {
	unsupported := errorReply("section (server) is not supported")
	for title, c := range map[string]struct {
		info, name wire.Result
		want       bool
	}{
		"miniredis":                      {unsupported, valueReply("miniredis"), true},
		"a hook that adds to errors":     {errorReply("section (server) is not supported (in INFO)"), valueReply("miniredis"), true},
		"Redis behind a proxy":           {unsupported, errorReply("ERR This Redis command is not allowed from script"), false},
		"another server with that error": {unsupported, valueReply("redis"), false},
		"a lost connection":              {unsupported, connectionLost, false},
		"a user without INFO":            {errorReply("NOPERM no permissions to run the 'info' command"), valueReply("miniredis"), false},
		"a node of redlocktest":          {valueReply("run_id:process"), valueReply("miniredis"), false},
	} {
		server := masterWith(fakeServer{"info server": c.info, "name": c.name})
		got, err := Describe(t.Context(), server, &protocol.Rules{Guard: true})
		if got.IsMiniredis != c.want {
			t.Errorf("%s: IsMiniredis is %v, with the error %v", title, got.IsMiniredis, err)
		}
		if c.info.Err != nil && got.CheckDataIdentity(true) == nil {
			t.Errorf("%s: the server is accepted for the restart guard", title)
		}
	}
}
