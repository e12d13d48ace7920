package execcmd

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestSplitArgs(t *testing.T) {
	for _, line := range []string{
		"exec --name a -- ls | -l --name b -- c",
		"exec --name a ls | -l --name b",
		"exec --name=a --try ls -l x y | z",
		"exec -E 3 --name a -- -- | x",
		"exec --name a -- |",
		"chaos replay a b |",
	} {
		wantHead, wantTail, _ := strings.Cut(line, "|")
		head, tail := SplitArgs(strings.Fields(wantHead + wantTail))
		if !slices.Equal(head, strings.Fields(wantHead)) || !slices.Equal(tail, strings.Fields(wantTail)) {
			t.Errorf("%s: cut into %q and %q", line, head, tail)
		}
	}
}

// Several names are lost as soon as one is, and are valid only as long as the one that was renewed longest ago.
func TestSeveralNamesActAsOne(t *testing.T) {
	for _, shared := range []bool{false, true} {
		ctx := t.Context()
		locker, err := groups.Open(redlocktest.New(t, 3).URLs(),
			redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(clitest.SlowTimeout))
		clitest.Must(t, err)
		defer locker.Close()
		clitest.Must(t, locker.Bootstrap(ctx))

		command := Command{Names: []string{"a", "b", "c"}, Shared: shared}
		held, err := command.acquire(ctx, locker)
		clitest.Must(t, err)
		clitest.WantAll(t, held.environment(nil)[0], `=a\nb\nc\z`)
		clitest.Must(t, held.locks[0].Extend(ctx))
		clitest.Must(t, held.locks[2].Extend(ctx))
		clitest.Must(t, held.LossError())
		clitest.WantAll(t, held.firstToExpire().Name(), `^b$`)
		clitest.Must(t, held.locks[1].Unlock(ctx))
		if held.LossError() == nil {
			t.Error("one of three is over, and the three are not")
		}
	}
}

func TestLossBeforeTheCommandCountsAsNoQuorum(t *testing.T) {
	command := Command{Names: []string{"a"}}
	if status := command.reportNotAcquired(cli.Streams{Stderr: io.Discard}, nil, redlock.ErrLost); status != exitNoQuorum {
		t.Errorf("exit status %d, want %d", status, exitNoQuorum)
	}
}
