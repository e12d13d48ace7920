package chaoscmd

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

// shortDuration replaces --duration, whose minimum is one second.
const shortDuration = 10 * time.Millisecond

// runWithMinorDelay returns a history that meets the coverage minimums, and in which one handoff takes 100 ms.
func runWithMinorDelay(_ context.Context, _ *testing.T, plan fault.Plan) chaos.Outcome {
	time.Sleep(2 * shortDuration) // A second plan with a warning would fail the run.
	const name = "chaos/1"
	hold := func(client int, call, granted time.Duration) history.Record {
		released := granted + 100*time.Millisecond
		return history.Record{
			Kind: history.Hold, Name: name, Client: client, How: history.Released,
			Call: call, Return: granted, End: released, Until: released, Freed: released,
		}
	}
	records := []history.Record{
		hold(2, 5*time.Millisecond, 201*time.Millisecond),
		{Kind: history.Fault, Call: 30 * time.Second, Return: 30 * time.Second, Nodes: []int{1}, Text: "30s node 1 flush"},
		{Kind: history.Recover, Name: name, Outcome: history.OK},
		{Kind: history.Recover, Name: name + "/long", Outcome: history.OK},
		{Kind: history.Final, Name: name},
	}
	for at := time.Duration(0); at < 20*time.Second; at += time.Second {
		records = append(records, hold(1, at, at+time.Millisecond))
	}
	header := history.Header{
		Version: history.Version, Lock: "redlock", Leases: true, Progress: true, RoundTrip: time.Millisecond, Plan: plan.String(),
	}
	return chaos.Outcome{Header: header, Records: records}
}

// requireResult runs "redlock chaos" with the arguments, and checks its exit status and a part of its output.
func requireResult(t *testing.T, wantStatus int, wantText string, args ...string) {
	t.Helper()
	var command Command
	parser := kong.Must(&command, kong.Vars{"faults": FaultKinds()}, kong.NamedMapper("list", kong.MapperFunc(cli.DecodeList)))
	parsed, err := parser.Parse(args)
	if err != nil {
		t.Fatal(err)
	}
	command.Run.Duration = shortDuration
	subcommands := map[string]func(cli.Streams) int{"run": command.Run.Run, "replay": command.Replay.Run, "recheck": command.Recheck.Run}

	var output strings.Builder
	status := subcommands[parsed.Selected().Name](cli.Streams{Stdout: &output, Stderr: &output})
	if status != wantStatus || !strings.Contains(output.String(), wantText) {
		t.Fatalf("%v: got exit status %d, want %d and %q:\n%s", args, status, wantStatus, wantText, &output)
	}
}

// A single slow handoff is only a warning by default. It fails a run with --strict, and any replay or recheck.
func TestOnlyADefaultRunAcceptsAMinorDelay(t *testing.T) {
	plan, err := fault.ParsePlan("tier sim\nnodes 3\nclients 2\nnames 1\nttl 1s\nmaxttl 1s\nduration 1m")
	if err != nil {
		t.Fatal(err)
	}
	// The tier is replaced because a real seed would lose its finding as soon as the library is fixed.
	chaos.Register(chaos.Sim, chaos.Player{
		Plan: func(uint64, chaos.Config) fault.Plan { return plan },
		Play: runWithMinorDelay,
	})
	dir := t.TempDir()
	const finding = "a free lock was not granted in time"

	requireResult(t, cli.ExitOK, "Warning: "+finding, "--tier", "sim", "--report", dir)
	requireResult(t, cli.ExitFailure, "Failed: "+finding, "replay", filepath.Join(dir, "sim-0.plan"), "--report", dir)
	requireResult(t, cli.ExitFailure, "progress   violated (liveness)", "recheck", filepath.Join(dir, "sim-0.history"))
	requireResult(t, cli.ExitFailure, finding, "recheck", filepath.Join(dir, "sim-0.history"))
	requireResult(t, cli.ExitFailure, "Failed: "+finding, "--tier", "sim", "--strict", "--report", dir)
}

// The command prints why a plan could not start. The reason may quote a server, so control characters are replaced.
func TestErrorOfAPlanIsPrinted(t *testing.T) {
	chaos.Register(chaos.Docker, chaos.Player{
		Plan: func(seed uint64, _ chaos.Config) fault.Plan { return fault.Plan{Seed: seed} },
		Play: func(context.Context, *testing.T, fault.Plan) chaos.Outcome {
			return chaos.Outcome{Err: errors.New("no\x1bimage")}
		},
	})
	requireResult(t, cli.ExitNoResult, "docker: the plan with seed 7 could not start: no image\n",
		"--tier", "docker", "--seed", "7", "--report", t.TempDir())
}
