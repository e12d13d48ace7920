package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file implements the script commands that work on every operating system.

// execute runs one command whose syntax has been checked.
func (s *script) execute(words []string) (status int, stdout, stderr string) {
	if env, rest := cutEnvironment(words); rest[0] == "redlock" {
		return s.runRedlock(env, slices.Clone(rest[1:]))
	}
	ctx := s.t.Context()
	switch verb, args := words[0], words[1:]; verb {
	case "slow":
		slowtest.SkipUnlessEnabled(s.t)
	case "nodes":
		s.startNodes(int(args[0][0]-'0'), args[1:])
	case "node":
		for _, digit := range args[0] {
			require.NoError(s.t, s.actOnNode(s.server(int(digit-'1')), args[1], args[2:]))
		}
	case "cluster":
		s.startCluster(int(args[0][0]-'0'), len(args) > 1)
	case "move":
		hashSlot, _ := strconv.Atoi(args[0])
		require.NoError(s.t, s.cluster.MoveSlot(hashSlot, s.cluster.Servers()[args[1][0]-'1']))
		require.NoError(s.t, s.cluster.AwaitHealthy())
	case "follow":
		s.runSuggestedCommands()
	case "compare":
		return s.compareDoctorWithLock()
	case "sentinel":
		s.vars["sentinel"] = sentineltest.Start(s.t, args[0])
	case "twemproxy":
		s.startTwemproxy()
	case "set":
		s.vars[args[0]] = strings.Join(args[1:], ",")
	case "let":
		for _, assignment := range args {
			name, value, _ := strings.Cut(assignment, "=")
			s.vars[name] = value
		}
	case "hold":
		s.requireAcquired(s.lockerFor(args[0]).Lock(ctx, args[0], redlock.Meta(args[1]), redlock.Wait(clitest.SlowTTL)))
	case "share":
		var opts []redlock.LockOption
		if len(args) > 1 {
			opts = append(opts, redlock.Meta(args[1]))
		}
		s.requireAcquired(s.lockerFor(args[0]).RLock(ctx, args[0], opts...))
	case "permit":
		s.requireAcquired(s.lockerFor(args[0]).Semaphore(args[0], int(args[1][0]-'0')).Acquire(ctx, redlock.Meta(args[2])))
	case "release":
		require.NoError(s.t, s.locks[args[0]].Unlock(ctx))
	case "force":
		require.NoError(s.t, s.lockerFor(args[0]).ForceUnlock(ctx, args[0]))
	case "contend":
		go s.lockerFor(args[0]).Lock(ctx, args[0])
	case "keys":
		nodesByKey := s.waitForKeys(args[0])
		for _, key := range slices.Sorted(maps.Keys(nodesByKey)) {
			stdout += fmt.Sprintf("%s on %d\n", key, len(nodesByKey[key]))
		}
	case "cat":
		stdout = clitest.ReadFile(args[0])
	case "write":
		require.NoError(s.t, os.WriteFile(args[0], []byte(args[1]), 0o700))
	default:
		if s.systemCommands == nil {
			s.t.Fatalf("the command %q is only for scripts in unix/ or linux/", verb)
		}
		return s.systemCommands(s, words)
	}
	return 0, stdout, ""
}

// runRedlock runs the program with additional environment variables. It passes the session's nodes, unless args
// contains --nodes or env is not empty.
func (s *script) runRedlock(env, args []string) (status int, stdout, stderr string) {
	hasNodes := s.Fleet != nil || s.cluster != nil
	if hasNodes && !slices.Contains([]string{"chaos", "version"}, args[0]) {
		var defaults []string
		if args[0] != "demo" {
			defaults = append(defaults, "--node-timeout", s.vars["timeout"])
		}
		if args[0] == "exec" || args[0] == "bench" {
			defaults = append(defaults, "--ttl", s.vars["maxttl"])
		}
		if !slices.Contains(args, "--nodes") && len(env) == 0 {
			defaults = append(defaults, "--nodes", s.vars["nodes"])
		}
		args = slices.Insert(args, 1, defaults...)
	}
	// Some subcommands need a process of their own: a job inherits the standard streams of the process,
	// and the chaos suite starts its own program again.
	if len(env) == 0 && (!hasNodes || !slices.Contains([]string{"exec", "demo", "chaos"}, args[0])) {
		return runInProcess(args...)
	}
	process := mustStart(s.t, exec.Command(binary, args...), env...)
	_ = process.Wait()
	return process.ProcessState.ExitCode(), clitest.ReadFile(process.stdoutFile), clitest.ReadFile(process.stderrFile)
}

// nodesFlag returns the value of --nodes for the session's nodes.
func (s *script) nodesFlag() string { return strings.Join(s.URLs(), ",") }

// nodeTimeout returns the node timeout of the session's commands and clients.
func (s *script) nodeTimeout() time.Duration { return s.mustParseDuration(s.vars["timeout"]) }

// waitForKeys is like Fleet.Keys, but retries if a node misses that method's short timeout. After HangTimeout, it
// returns the result that names the unresponsive node.
func (s *script) waitForKeys(pattern string) map[string][]int {
	isError := func(key string) bool { return strings.HasPrefix(key, "!") }
	for began := time.Now(); ; clitest.SleepBeforeRetry(began) {
		nodesByKey := s.Keys(pattern)
		if !slices.ContainsFunc(slices.Collect(maps.Keys(nodesByKey)), isError) || time.Since(began) > clitest.HangTimeout {
			return nodesByKey
		}
	}
}

// mustOpenLocker returns a new Locker for the session's nodes. It acts as another client.
func (s *script) mustOpenLocker() *redlock.Locker {
	locker, err := redlock.Open(s.URLs(), redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(s.nodeTimeout()))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = locker.Close() })
	return locker
}

// startNodes starts the session's nodes, and sets the variables that describe them.
func (s *script) startNodes(count int, kinds []string) {
	var opts []redlocktest.Option
	for _, kind := range kinds {
		switch kind {
		case "processes", "dragonfly":
			redlocktest.RequireServer(s.t)
			opts = append(opts, redlocktest.Processes())
		case "password":
			opts = append(opts, redlocktest.Args("--requirepass", "hunter2", "--masterauth", "hunter2"))
		case "faketime":
			redlocktest.RequireFaketime(s.t)
			opts = append(opts, redlocktest.Faketime())
		case "service":
			redlocktest.RequireServer(s.t)
			opts = append(opts, redlocktest.Processes(), redlocktest.Args(serviceproxy.ServerArgs()...))
		case "tapped":
			opts = append(opts, redlocktest.Tapped())
		case "durable":
			opts = append(opts, redlocktest.Persist(redlocktest.Always))
		}
	}
	s.Fleet = redlocktest.New(s.t, count, opts...)
	s.vars["nodes"] = s.nodesFlag()
	s.vars["maxttl"] = clitest.SlowTTL.String()
	s.vars["left"] = "`([12]\\d\\.\\d\\d|30\\.00)s`"
	s.vars["exec"] = fmt.Sprintf("'%s' exec --nodes %s --ttl %s --node-timeout %s --name a",
		binary, s.nodesFlag(), clitest.SlowTTL, s.nodeTimeout())
	s.vars["tidy"] = fmt.Sprintf("sh testdata/unix/tidy.sh '%s' %s", binary, s.nodesFlag())
	for i, n := range s.Nodes() {
		s.vars[fmt.Sprint("node", i+1)] = n.Addr()
		_, s.vars[fmt.Sprint("port", i+1)], _ = strings.Cut(n.Addr(), ":")
		if slices.Contains(kinds, "service") {
			s.vars[fmt.Sprint("endpoint", i+1)] = serviceproxy.Start(s.t, n.Addr()).Addr()
		}
		if slices.Contains(kinds, "dragonfly") {
			s.vars[fmt.Sprint("endpoint", i+1)] = serviceproxy.StartDragonfly(s.t, n.Addr(), &serviceproxy.Dragonfly{}).Addr()
		}
	}
	if !slices.Contains(kinds, "new") {
		locker := s.mustOpenLocker()
		require.NoError(s.t, locker.Bootstrap(s.t.Context()))
		require.NoError(s.t, locker.Close()) // No client may remain, because it would notice a later restart.
	}
}

// requireAcquired checks the result of an acquisition, waits until the lock is on all running nodes rather than just a
// majority, and sets the variables that describe the lock.
func (s *script) requireAcquired(lock *redlock.Lock, err error) {
	s.t.Cleanup(func() { _ = lock.Unlock(s.t.Context()) })
	require.NoError(s.t, err)
	pattern := lock.Name() + "*"
	for _, n := range s.nodesWithAllLocks() {
		require.Eventually(s.t, clitest.HangTimeout, n.Addr()+" has "+lock.Name(), func() bool {
			return !n.Running() || len(n.Client().Keys(s.t.Context(), pattern).Val()) == len(s.Keys(pattern))
		})
	}
	name, _, _ := strings.Cut(lock.Name(), ":") // A permit is filed under the name of its semaphore.
	s.locks[name] = lock
	random, _, _ := strings.Cut(lock.Value(), ":")
	s.secretValues = append(s.secretValues, random[:12], random[len(random)-12:])
	s.vars["value"] = lock.Value()
	s.vars["end"] = random[len(random)-8:]
	s.vars["token"] = fmt.Sprint(lock.Token())
	s.vars["counter"] = keyspace.CounterMember(lock.Name())
}

// actOnNode applies a fault to a node, or sends it a Redis command.
func (s *script) actOnNode(n *redlocktest.Node, action string, args []string) error {
	switch action {
	case "killed":
		n.Kill()
	case "paused":
		n.Pause()
	case "freezing":
		n.Tap(pauseAtAcquire)
	case "delayed":
		n.Delay(s.mustParseDuration(args[0]))
	case "restarted":
		return n.Restart()
	case "emptied":
		return n.RestartEmpty()
	case "ahead":
		return n.SetClock(s.mustParseDuration(args[0]))
	default:
		redisCommand := []any{action}
		for _, arg := range args {
			redisCommand = append(redisCommand, arg)
		}
		return n.Client().Do(s.t.Context(), redisCommand...).Err()
	}
	return nil
}

// pauseAtAcquire is a tap that pauses its node when an acquire is about to arrive, so after the handshake.
func pauseAtAcquire(c redlocktest.Command) redlocktest.Action {
	if op, _, ok := wire.ValuesInCommand(c.Args()); ok && op == protocol.OpAcquire && c.Point == redlocktest.BeforeSend {
		c.Node.Pause()
	}
	return redlocktest.Action{}
}

// mustParseDuration parses a duration, and ends the test if that fails.
func (s *script) mustParseDuration(word string) time.Duration {
	d, err := time.ParseDuration(word)
	require.NoError(s.t, err)
	return d
}
