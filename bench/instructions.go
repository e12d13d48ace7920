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

// instructions counts what a server executes for one pair. Unlike a time, that count does not depend on what else
// the machine does.
func instructions(r *run) {
	if _, err := exec.LookPath("valgrind"); err != nil {
		check(errors.New("valgrind not found in PATH: install it to count instructions"))
	}
	for _, e := range []struct {
		name string
		open func(*redis.Client) subject
	}{
		{"`redlock`", oursOnSlowServer},
		{"the same commands, without any logic", commandsAlone},
		{"redsync", func(client *redis.Client) subject { return redsyncOn([]redis.UniversalClient{client}) }},
	} {
		// The difference between two runs leaves out the start of the server.
		const warmUpPairs = 50
		extra := countInstructions(e.open, warmUpPairs+r.locks) - countInstructions(e.open, warmUpPairs)
		r.set("instructions of a node for a pair", e.name, "${count.0}", numbers{"count": extra / float64(r.locks)})
	}
	r.note("One goroutine acquires %d locks on a single server running under valgrind. Kernel instructions are not "+
		"counted.", r.locks)
}

var instructionTotal = regexp.MustCompile(`summary: (\d+)`)

// countInstructions returns all instructions in the life of a server on which so many pairs are made.
func countInstructions(open func(*redis.Client) subject, pairs int) float64 {
	ctx := context.Background()
	dir := must(os.MkdirTemp("", "bench"))
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "socket")
	counts := filepath.Join(dir, "counts")
	server := exec.Command("valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file="+counts,
		"redis-server", "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "", "--hz", "1")
	check(server.Start())
	defer server.Process.Kill()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket})
	defer client.Close()
	awaitServer(client)

	s := open(client)
	fillCounters(client)
	for range pairs {
		check(s.pair(ctx))
	}
	s.close()
	check(server.Process.Signal(os.Interrupt))
	check(server.Wait())
	total := instructionTotal.FindSubmatch(must(os.ReadFile(counts)))
	if total == nil {
		check(errors.New("valgrind output contains no instruction total"))
	}
	return must(strconv.ParseFloat(string(total[1]), 64))
}

func awaitServer(client *redis.Client) {
	deadline := time.Now().Add(time.Minute)
	for {
		err := client.Ping(context.Background()).Err()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			check(fmt.Errorf("the server did not start under valgrind: %w", err))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// fillCounters gives a server all token counters, as it has after some use. Fewer would be cheaper to raise.
func fillCounters(client *redis.Client) {
	counters := make([]redis.Z, keyspace.CounterCount)
	for i := range counters {
		counters[i] = redis.Z{Score: float64(i), Member: i}
	}
	check(client.ZAdd(context.Background(), keyspace.Counters, counters...).Err())
}

// oursOnSlowServer is this library, a minute after Bootstrap, with a node timeout that suits valgrind.
func oursOnSlowServer(client *redis.Client) subject {
	open := func() subject {
		return using(must(redlock.New([]redis.UniversalClient{client}, redlock.WithNodeTimeout(4*time.Second))))
	}
	open().close()
	lowerFloorByAMinute(client, keyspace.Epoch)
	return open()
}

// commandsAlone calls the commands that the rules require for a pair, and looks at none of their results. It is no
// lock, but the least that any scripts for this protocol can cost.
func commandsAlone(client *redis.Client) subject {
	oursOnSlowServer(client).close()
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
	try := func(ctx context.Context, key string) (unlocker, error) {
		value := rand.Text()
		unlock := func(ctx context.Context) error {
			return release.Run(ctx, client, []string{key, keyspace.Queue(key), keyspace.LongLocks}, value).Err()
		}
		keys := []string{key, keyspace.Queue(key), keyspace.Epoch, keyspace.Counters}
		return unlock, acquire.Run(ctx, client, keys, value, time.Now().UnixMicro(), keyspace.CounterMember(key)).Err()
	}
	return subject{try: try, close: func() {}}
}
