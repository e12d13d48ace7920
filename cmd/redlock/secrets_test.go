package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/address/addresstest"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// checkHidesPassword runs a command line, with text in place of the word TEXT.
func checkHidesPassword(t *testing.T, line, text string) {
	t.Helper()
	args := strings.Fields(line)
	for i, arg := range args {
		args[i] = strings.Replace(arg, "TEXT", text, 1)
	}
	if _, stdout, stderr := runInProcess(args...); strings.Contains(stdout+stderr, addresstest.Mark) {
		t.Errorf("%q shows the password: %s%s", args, stdout, stderr)
	}
}

// A slip on the command line can put an address anywhere.
func TestMisplacedAddressesAreHidden(t *testing.T) {
	t.Parallel()
	nodes := " --node-timeout 3s --nodes " + redlocktest.New(t, 1).URLs()[0]
	lines := []string{
		"TEXT", "doctor TEXT", "doctor --node=TEXT", "doctor --nodesTEXT", "doctor --node-timeout TEXT", "completion TEXT",
		"max-ttl TEXT", "chaos recheck TEXT", "exec --name a TEXT", "exec --name a --ttl=TEXT -- true",
		"doctor --namespace TEXT" + nodes, "doctor --prefix=TEXT" + nodes,
		"inspect TEXT" + nodes, "inspect TEXT --table" + nodes, "inspect TEXT --permits 2" + nodes,
		"list TEXT --table" + nodes, "unlock TEXT --force" + nodes,
	}
	random := rand.New(rand.NewPCG(1, 2))
	addressesPerLine := 4
	if slowtest.Enabled() {
		addressesPerLine = 10
	}
	for i := range addressesPerLine * len(lines) {
		checkHidesPassword(t, lines[i%len(lines)], addresstest.Damaged(random, "h:6379", "/s"))
	}
}

// An address that is accepted despite its mistake gives its node a name, which is in errors, logs and the events
// of which metrics take their labels.
func TestDamagedAddressesInUseShowNoPassword(t *testing.T) {
	t.Parallel()
	host := redlocktest.New(t, 1).Node(0).Addr()
	dir := t.TempDir()
	isElsewhere := func(endpoint string) bool { return endpoint != host && !strings.HasPrefix(endpoint, dir) }
	leadsElsewhere := func(a *address.Address) bool { return slices.ContainsFunc(a.Cluster(0).Seeds, isElsewhere) }
	random := rand.New(rand.NewPCG(3, 4))
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, 4) // With all at once, the embedded nodes of other tests would answer seconds late.
	for range 200 {
		text := addresstest.Damaged(random, host, filepath.Join(dir, "s"))
		if addresses, _ := address.ParseList(redlock.SplitNodes(text)); slices.ContainsFunc(addresses, leadsElsewhere) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			checkHidesPassword(t, "doctor --node-timeout 50ms --nodes TEXT", text)
			if said := allThatALockerSays(text); strings.Contains(said, addresstest.Mark) {
				t.Errorf("%q: the password is in %s", text, said)
			}
		})
	}
}

// Redis repeats the first 128 bytes of the arguments of a command that it does not know.
func TestPasswordThatAServerRepeatsIsHidden(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	withoutLogin := redlocktest.Args("--rename-command", "AUTH", "", "--rename-command", "HELLO", "")
	host := redlocktest.New(t, 1, redlocktest.Processes(), withoutLogin).Node(0).Addr()
	_, port, _ := strings.Cut(host, ":")
	login := ":" + strings.Repeat(addresstest.Mark, 100) + "@"

	// The chaos suite puts the errors of this client into its report.
	proxied, err := redlocktest.Before([]string{"redis://" + login + host})
	if err != nil {
		t.Fatal(err)
	}
	defer proxied.Close()
	if err := proxied.Node(0).Client().Ping(t.Context()).Err(); strings.Contains(fmt.Sprint(err), addresstest.Mark) {
		t.Errorf("the password is in %v", err)
	}

	// Only beside a usable majority does a subcommand get to send its own commands.
	withMajority := append(redlocktest.New(t, 3).URLs()[:2], "redis://"+login+host)
	checkHidesPassword(t, "max-ttl --nodes TEXT", strings.Join(withMajority, ","))

	subcommands := []string{"doctor", "doctor --table", "list", "inspect a", "unlock a --force", "max-ttl", "init", "init --recount-replicas"}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, url := range []string{
		"redis://" + login + host,
		"redis://" + login + host + "?guard=best-effort",
		"redis+cluster://" + login + host,
		"redis+cluster://" + login + host + "?guard=best-effort",
		"redis+sentinel://" + login + sentineltest.Start(t, port) + "/m",
		"redis+sentinel://" + host + "/m?sentinel_password=" + addresstest.Mark,
	} {
		wg.Go(func() {
			for _, subcommand := range subcommands {
				checkHidesPassword(t, subcommand+" --nodes TEXT", url)
			}
			if said := allThatALockerSays(url); strings.Contains(said, addresstest.Mark) {
				t.Errorf("%q: the password is in %s", url, said)
			}
		})
	}
}

// allThatALockerSays returns the errors, the log and the events of one attempt to lock.
func allThatALockerSays(list string) string {
	var said lockedBuffer
	locker, err := redlock.Open(redlock.SplitNodes(list),
		redlock.WithLogger(slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelDebug}))),
		redlock.WithObserver(func(_ context.Context, e redlock.Event) { fmt.Fprintf(&said, "%+v\n", e) }))
	if err != nil {
		return err.Error()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err = locker.TryLock(ctx, "a")
	fmt.Fprintln(&said, err, locker.Close())
	return said.String()
}

// lockedBuffer collects what several goroutines write.
type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(text)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
