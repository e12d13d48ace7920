package unlockcmd

import (
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestWithoutAQuorumNotEverySlotIsTried(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 1, redlocktest.Processes())
	c := Command{Name: "a", Permits: new(redlock.MaxPermits), Force: true}
	c.Nodes = append(fleet.URLs(), "unix:///missing")
	c.NodeTimeout = 3 * time.Second
	status := c.Run(cli.Streams{Stdout: io.Discard, Stderr: io.Discard})

	client := redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()})
	defer client.Close()
	info := client.InfoMap(t.Context(), "stats")
	commands, err := strconv.Atoi(info.Item("Stats", "total_commands_processed"))
	clitest.Must(t, err)
	if status != cli.ExitNoResult || commands >= redlock.MaxPermits {
		t.Errorf("status %d after %d commands", status, commands)
	}
}
