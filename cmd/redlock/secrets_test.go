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
	"github.com/quorumlock/redlock/internal/test/addresstest"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// assertHidesPassword runs a command line with text in place of TEXT, and checks the output for the password.
func assertHidesPassword(t *testing.T, line, text string) {
	t.Helper()
	args := strings.Fields(line)
	for i, arg := range args {
		args[i] = strings.Replace(arg, "TEXT", text, 1)
	}
	if _, stdout, stderr := runInProcess(args...); strings.Contains(stdout+stderr, addresstest.Mark) {
		t.Errorf("%q shows the password: %s%s", args, stdout, stderr)
	}
}

// A typo can put an address anywhere on the command line. Its password must never be printed.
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
		assertHidesPassword(t, lines[i%len(lines)], addresstest.Damaged(random, "h:6379", "/s"))
	}
}

// A malformed address may still be accepted. The node name derived from it must not contain the password, because it
// appears in errors, logs, and the events that supply metric labels.
func TestMalformedAddressesDoNotLeakPasswords(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	host := redlocktest.New(t, 1).Node(0).Addr()
	dir := shortdir.New(t)
	isElsewhere := func(endpoint string) bool { return endpoint != host && !strings.HasPrefix(endpoint, dir) }
	leadsElsewhere := func(a *address.Address) bool { return slices.ContainsFunc(a.Cluster(0).Seeds, isElsewhere) }
	random := rand.New(rand.NewPCG(3, 4))
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, 4) // Unlimited concurrency would delay the embedded nodes of other tests by seconds.
	for range 200 {
		text := addresstest.Damaged(random, host, filepath.Join(dir, "s"))
		if addresses, _ := address.ParseList(redlock.SplitNodes(text)); slices.ContainsFunc(addresses, leadsElsewhere) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			assertHidesPassword(t, "doctor --node-timeout 50ms --nodes TEXT", text)
			if output := collectLockerOutput(text); strings.Contains(output, addresstest.Mark) {
				t.Errorf("%q: the password is in %s", text, output)
			}
		})
	}
}

// The Redis error for an unknown command echoes the first 128 bytes of the arguments. With AUTH and HELLO disabled, the
// error contains the password, which must not reach any output.
func TestPasswordThatAServerRepeatsIsHidden(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	withoutAuth := redlocktest.Args("--rename-command", "AUTH", "", "--rename-command", "HELLO", "")
	host := redlocktest.New(t, 1, redlocktest.Processes(), withoutAuth).Node(0).Addr()
	_, port, _ := strings.Cut(host, ":")
	credentials := ":" + strings.Repeat(addresstest.Mark, 100) + "@"

	// The chaos suite puts the errors of this client into its report.
	proxied, err := redlocktest.Before([]string{"redis://" + credentials + host})
	if err != nil {
		t.Fatal(err)
	}
	defer proxied.Close()
	if err := proxied.Node(0).Client().Ping(t.Context()).Err(); strings.Contains(fmt.Sprint(err), addresstest.Mark) {
		t.Errorf("the password is in %v", err)
	}

	// A subcommand sends its own Redis commands only if a majority of the nodes is usable.
	withMajority := append(redlocktest.New(t, 3).URLs()[:2], "redis://"+credentials+host)
	assertHidesPassword(t, "max-ttl --nodes TEXT", strings.Join(withMajority, ","))

	subcommands := []string{"doctor", "doctor --table", "list", "inspect a", "unlock a --force", "max-ttl", "init", "init --recount-replicas"}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, url := range []string{
		"redis://" + credentials + host,
		"redis://" + credentials + host + "?guard=best-effort",
		"redis+cluster://" + credentials + host,
		"redis+cluster://" + credentials + host + "?guard=best-effort",
		"redis+sentinel://" + credentials + sentineltest.Start(t, port) + "/m",
		"redis+sentinel://" + host + "/m?sentinel_password=" + addresstest.Mark,
	} {
		wg.Go(func() {
			for _, subcommand := range subcommands {
				assertHidesPassword(t, subcommand+" --nodes TEXT", url)
			}
			if output := collectLockerOutput(url); strings.Contains(output, addresstest.Mark) {
				t.Errorf("%q: the password is in %s", url, output)
			}
		})
	}
}

// collectLockerOutput returns the errors, logs and events of one TryLock call.
func collectLockerOutput(list string) string {
	var output lockedBuffer
	locker, err := redlock.Open(redlock.SplitNodes(list),
		redlock.WithLogger(slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelDebug}))),
		redlock.WithObserver(func(_ context.Context, e redlock.Event) { fmt.Fprintf(&output, "%+v\n", e) }))
	if err != nil {
		return err.Error()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err = locker.TryLock(ctx, "a")
	fmt.Fprintln(&output, err, locker.Close())
	return output.String()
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
