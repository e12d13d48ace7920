package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// instructionsSuite counts the CPU instructions that a server executes per lock/unlock cycle. Unlike a duration, the
// count does not depend on other load on the machine.
func instructionsSuite(r *run) {
	if _, err := exec.LookPath("valgrind"); err != nil {
		abortOnError(errors.New("valgrind not found in PATH: install it to count instructions"))
	}
	for _, c := range []struct {
		name string
		open func(*redis.Client) subject
	}{
		{"`redlock`", openRedlockForValgrind},
		{"the same commands, without any logic", openCommandsOnly},
		{"redsync", func(client *redis.Client) subject { return newRedsyncSubject([]redis.UniversalClient{client}) }},
	} {
		// Subtracting a shorter run cancels out the server's startup.
		const warmupCycles = 50
		extra := countInstructions(c.open, warmupCycles+r.locks) - countInstructions(c.open, warmupCycles)
		r.set("instructions of a node for a pair", c.name, "${count.0}", numbers{"count": extra / float64(r.locks)})
	}
	r.note("One goroutine acquires %d locks on a single server running under valgrind. Kernel instructions are not "+
		"counted.", r.locks)
}

var instructionTotal = regexp.MustCompile(`summary: (\d+)`)

// countInstructions starts a server, runs the given number of cycles, and returns the server's total instruction count.
func countInstructions(open func(*redis.Client) subject, cycles int) float64 {
	ctx := context.Background()
	dir := must(os.MkdirTemp("/tmp", "bench")) // TMPDIR may be too long for a socket path.
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "socket")
	counts := filepath.Join(dir, "counts")
	server := exec.Command("valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file="+counts,
		"redis-server", "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "", "--hz", "1")
	abortOnError(server.Start())
	defer server.Process.Kill()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket})
	defer client.Close()
	waitForServer(client)

	s := open(client)
	fillCounters(client)
	for range cycles {
		abortOnError(s.lockAndUnlock(ctx))
	}
	s.close()
	abortOnError(server.Process.Signal(os.Interrupt))
	abortOnError(server.Wait())
	total := instructionTotal.FindSubmatch(must(os.ReadFile(counts)))
	if total == nil {
		abortOnError(errors.New("valgrind output contains no instruction total"))
	}
	return must(strconv.ParseFloat(string(total[1]), 64))
}

func waitForServer(client *redis.Client) {
	deadline := time.Now().Add(time.Minute)
	for {
		err := client.Ping(context.Background()).Err()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			abortOnError(fmt.Errorf("the server did not start under valgrind: %w", err))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// fillCounters creates all fencing token counters, as on a server that has been in use. Updates would be
// unrealistically cheap with fewer counters.
func fillCounters(client *redis.Client) {
	counters := make([]redis.Z, keyspace.CounterCount)
	for i := range counters {
		counters[i] = redis.Z{Score: float64(i), Member: i}
	}
	abortOnError(client.ZAdd(context.Background(), keyspace.Counters, counters...).Err())
}

// openRedlockForValgrind opens this library as if a minute after Bootstrap, with a node timeout that suits valgrind.
func openRedlockForValgrind(client *redis.Client) subject {
	open := func() subject {
		return newRedlockSubject(must(redlock.New([]redis.UniversalClient{client}, redlock.WithNodeTimeout(4*time.Second))))
	}
	open().close()
	lowerFloorByAMinute(client, keyspace.Epoch)
	return open()
}

// openCommandsOnly runs the commands that the protocol requires for a cycle and ignores their results. It is not a
// working lock, but a lower bound on the cost of any scripts for this protocol.
func openCommandsOnly(client *redis.Client) subject {
	openRedlockForValgrind(client).close()
	acquire := redis.NewScript(`
		redis.call('EXISTS', KEYS[2])
		redis.call('INFO', 'replication')
		redis.call('GET', KEYS[3])
		redis.call('TIME')
		redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', '10000')
		return redis.call('ZADD', KEYS[4], 'GT', 'CH', ARGV[2], ARGV[3])`)
	release := redis.NewScript(`
		redis.call('EXISTS', KEYS[2], KEYS[3])
		redis.call('GET', KEYS[1])
		return redis.call('DEL', KEYS[1])`)
	tryLock := func(ctx context.Context, key string) (unlocker, error) {
		value := rand.Text()
		unlock := func(ctx context.Context) error {
			return release.Run(ctx, client, []string{key, keyspace.Queue(key), keyspace.LongLocks}, value).Err()
		}
		keys := []string{key, keyspace.Queue(key), keyspace.Epoch, keyspace.Counters}
		return unlock, acquire.Run(ctx, client, keys, value, time.Now().UnixMicro(), keyspace.CounterMember(key)).Err()
	}
	return subject{tryLock: tryLock, close: func() {}}
}
