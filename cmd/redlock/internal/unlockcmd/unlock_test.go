package unlockcmd

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/keyspace"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// permitValue has the format of the values that the library writes.
const permitValue = "0123456789a0123456789a0123456789a01234"

// One of two nodes is unreachable. Unlocking the largest semaphore must give up early instead of sending a command for
// each permit.
func TestWithoutAQuorumNotEverySlotIsTried(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes())
	c := Command{Name: "a", Permits: new(redlock.MaxPermits), Force: true}
	c.Nodes = append(fleet.URLs(), "unix:///missing")
	c.NodeTimeout = clitest.SlowTimeout
	status := c.Run(cli.Streams{Stdout: io.Discard, Stderr: io.Discard})

	client := redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()})
	defer client.Close()
	info := client.InfoMap(t.Context(), "stats")
	commands, err := strconv.Atoi(info.Item("Stats", "total_commands_processed"))
	require.NoError(t, err)
	if status != cli.ExitNoResult || commands >= redlock.MaxPermits {
		t.Errorf("status %d after %d commands", status, commands)
	}
}

// If the first inspection fails, unlock inspects again. It must then find the held permit and fail, because --permits
// is missing.
func TestSemaphoreIsRecognisedOnNodesThatComeBack(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Tapped())
	node := fleet.Node(0)
	require.NoError(t, node.Client().Set(t.Context(), "{a}:permit:0", permitValue, time.Hour).Err())
	// Requests for the lock fail until unlock reads the epoch, which it does after the first inspection.
	node.Tap(func(command redlocktest.Command) redlocktest.Action {
		if slices.Equal(command.Args(), []string{"get", keyspace.Epoch}) {
			node.Tap(nil)
		}
		if slices.Contains(command.Args(), "{a}") {
			return redlocktest.Action{Fate: redlocktest.Reset}
		}
		return redlocktest.Action{}
	})
	c := Command{Name: "{a}", Force: true}
	c.Nodes = fleet.URLs()
	c.NodeTimeout = clitest.SlowTimeout
	var output strings.Builder
	if status := c.Run(cli.Streams{Stdout: &output, Stderr: &output}); status != cli.ExitFailure {
		t.Errorf("status %d: %s", status, &output)
	}
}

func TestPermitIsDeletedAlthoughAnotherSlotCannotBeRead(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes())
	server := fleet.Node(0).Client()
	require.NoError(t, server.Set(t.Context(), "{a}:permit:0", permitValue, time.Hour).Err())
	require.NoError(t, server.HSet(t.Context(), "{a}:permit:2", "not", "a permit").Err())
	c := Command{Name: "{a}", Permits: new(3), Force: true}
	c.Nodes = fleet.URLs()
	c.NodeTimeout = clitest.SlowTimeout
	status := c.Run(cli.Streams{Stdout: io.Discard, Stderr: io.Discard})
	if left := server.Exists(t.Context(), "{a}:permit:0").Val(); left != 0 || status == cli.ExitOK {
		t.Errorf("status %d, and %d permits are left", status, left)
	}
}
