package execcmd

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/groups"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TakeLongLists removes arguments before kong parses them. The result must equal what kong returns on its own.
func TestTakeLongListsMatchesParser(t *testing.T) {
	parse := func(args []string, takesLists bool) string {
		var line struct {
			Exec Command `cmd:""`
		}
		parser := kong.Must(&line)
		if takesLists {
			args, _ = line.Exec.TakeLongLists(parser.Model.Children[0].Flags, args)
		}
		if _, err := parser.Parse(args); err != nil {
			return err.Error()
		}
		return fmt.Sprintf("names %q, command %q", line.Exec.Names, line.Exec.Command)
	}
	pieces := []string{"", "--name b", "--name=-c", "--name", "--try", "--best-effort", "--meta", "-qE 3", "-E3", "--", "-", "ls"}
	for _, first := range pieces {
		for _, second := range pieces {
			for _, last := range []string{"", "--name z job --name y -- x"} {
				args := strings.Fields(fmt.Sprintln("exec --name a", first, second, last))
				if got, want := parse(args, true), parse(args, false); got != want {
					t.Errorf("%q: %s, want %s", args, got, want)
				}
			}
		}
	}
}

// A group of locks expires with its least recently renewed lock, and is lost as soon as any lock is no longer held.
func TestHeldLocksExpireAndAreLostTogether(t *testing.T) {
	for _, shared := range []bool{false, true} {
		ctx := t.Context()
		locker, err := groups.Open(redlocktest.New(t, 3).URLs(),
			redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(clitest.SlowTimeout))
		require.NoError(t, err)
		defer locker.Close()
		require.NoError(t, locker.Bootstrap(ctx))

		command := Command{Names: []string{"a", "b", "c"}, Shared: shared}
		held, err := command.acquire(ctx, locker)
		require.NoError(t, err)
		defer held.release()
		clitest.AssertMatches(t, held.environment(nil)[0], `=a\nb\nc\z`)
		require.NoError(t, held.locks[0].Extend(ctx))
		require.NoError(t, held.locks[2].Extend(ctx))
		require.NoError(t, held.LossError())
		clitest.AssertMatches(t, held.firstToExpire().Name(), `^b$`)
		require.NoError(t, held.locks[1].Unlock(ctx))
		if held.LossError() == nil {
			t.Error("LossError returned nil after one of the three locks was released")
		}
	}
}

func TestFailedReleasesOfManySharedLocksAreCounted(t *testing.T) {
	ctx := t.Context()
	fleet := redlocktest.New(t, 1)
	lockers, err := groups.Open(fleet.URLs(), redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(clitest.SlowTimeout))
	require.NoError(t, err)
	defer lockers.Close()
	require.NoError(t, lockers.Bootstrap(ctx))
	command := Command{Names: strings.Split("abcdefghijkl", ""), Shared: true}
	held, err := command.acquire(ctx, lockers)
	require.NoError(t, err)
	for _, name := range command.Names {
		require.NoError(t, fleet.Nodes()[0].Client().Del(ctx, name).Err())
	}

	clitest.AssertMatches(t, fmt.Sprint(held.release()), `^redlock: "a": lock lost.*; and 2 more$`)
}

func TestLossBeforeTheCommandCountsAsNoQuorum(t *testing.T) {
	command := Command{Names: []string{"a"}}
	if status := command.reportNotAcquired(cli.Streams{Stderr: io.Discard}, nil, redlock.ErrLost); status != exitNoQuorum {
		t.Errorf("exit status %d, want %d", status, exitNoQuorum)
	}
}

func TestListingTheHoldersOfAHugeSemaphoreNeedsLittleMemory(t *testing.T) {
	c := Command{Names: []string{strings.Repeat("\x01", 16<<10)}, Permits: new(redlock.MaxPermits)}
	c.Nodes = []string{"unix:///missing"}
	lockers, err := c.OpenUnguarded()
	require.NoError(t, err)
	defer lockers.Close()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.listHolders(lockers)
	runtime.ReadMemStats(&after)
	if mebibytes := (after.TotalAlloc - before.TotalAlloc) >> 20; mebibytes > 100 {
		t.Errorf("%d MiB were allocated", mebibytes)
	}
}
