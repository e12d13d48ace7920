package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// footprint measures what a library costs a program that hardly uses it.
func footprint(r *run) {
	base := binaryMegabytes("goredis")
	ours := binaryMegabytes("redlock")
	for _, e := range []struct {
		name      string
		megabytes float64
		open      func([]redis.UniversalClient) subject
	}{
		{"`redlock`", ours, func(clients []redis.UniversalClient) subject {
			return using(must(redlock.New(clients)))
		}},
		{"`redlock`, best effort", ours, func(clients []redis.UniversalClient) subject {
			return using(must(redlock.New(clients, redlock.WithBestEffort())))
		}},
		{"redsync", binaryMegabytes("redsync"), func(clients []redis.UniversalClient) subject {
			return redsyncOn(clients)
		}},
	} {
		r.set(e.name, "added to the binary, MB", "${mb.1} (${ratio.2})", numbers{"mb": e.megabytes - base, "ratio": e.megabytes / base})
		r.set(e.name, "idle: a server's commands per second", "${rate.1}", numbers{"rate": idleCommandRate(e.open, r.steady)})
	}
	r.note("In brackets is the size as a multiple of a program with only go-redis, which has %.1f MB. "+
		"The commands include those that scripts call.", base)
}

// binaryMegabytes builds a program of the folder testdata, and returns its size.
func binaryMegabytes(program string) float64 {
	dir := must(os.MkdirTemp("", "bench"))
	defer os.RemoveAll(dir)
	binary := filepath.Join(dir, program)
	build := exec.Command("go", "build", "-buildvcs=false", "-o", binary, "./testdata/"+program)
	if output, err := build.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w: %s", build, err, output))
	}
	return float64(must(os.Stat(binary)).Size()) / 1e6
}

// idleCommandRate returns the commands per second that a server runs for a client which has locked and unlocked once.
func idleCommandRate(open func([]redis.UniversalClient) subject, idle time.Duration) float64 {
	ctx := context.Background()
	fleet := start(1)
	defer fleet.Close()
	client := redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()})
	defer client.Close()
	s := open([]redis.UniversalClient{client})
	defer s.close()
	check(s.pair(ctx))

	countCommands := func() float64 {
		return must(strconv.ParseFloat(client.InfoMap(ctx, "stats").Item("Stats", "total_commands_processed"), 64))
	}
	const ownCommands = 1 // The second count includes the INFO of the first.
	before := countCommands()
	time.Sleep(idle)
	return (countCommands() - before - ownCommands) / idle.Seconds()
}
