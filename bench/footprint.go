package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// footprintSuite measures each library's overhead in an application that rarely uses it.
func footprintSuite(r *run) {
	dir := must(os.MkdirTemp("", "bench"))
	defer os.RemoveAll(dir)
	base := measureProgram(buildProgram(dir, "goredis"))
	ourProgram := buildProgram(dir, "redlock")
	for _, c := range []struct {
		name string
		cost programCost
		open func([]redis.UniversalClient) subject
	}{
		{"`redlock`", measureProgram(ourProgram), func(clients []redis.UniversalClient) subject {
			return newRedlockSubject(must(redlock.New(clients)))
		}},
		{"`redlock`, best effort", measureProgram(ourProgram, "best-effort"), func(clients []redis.UniversalClient) subject {
			return newRedlockSubject(must(redlock.New(clients, redlock.WithBestEffort())))
		}},
		{"redsync", measureProgram(buildProgram(dir, "redsync")), func(clients []redis.UniversalClient) subject {
			return newRedsyncSubject(clients)
		}},
	} {
		size := numbers{"mb": c.cost.binaryMB - base.binaryMB, "ratio": c.cost.binaryMB / base.binaryMB}
		r.set(c.name, "added to the binary, MB", "${mb.1} (${ratio.2})", size)
		r.set(c.name, "allocated at initialisation, MB", "${mb.2}", numbers{"mb": c.cost.initMB})
		r.set(c.name, "bytes sent for one lock", "${bytes.0}", numbers{"bytes": c.cost.bytesSent})
		r.set(c.name, "idle: a server's commands per second", "${rate.1}", numbers{"rate": idleCommandRate(c.open, r.steady)})
	}
	r.note("Values in parentheses are binary sizes relative to a program that uses only go-redis (%.1f MB). "+
		"Allocations and bytes sent are totals for a process that acquires and releases one lock on a server with "+
		"cached scripts. A program that only sends one PING with go-redis allocates %.2f MB and sends %.0f "+
		"bytes. Idle commands include commands called by scripts.", base.binaryMB, base.initMB, base.bytesSent)
}

// buildProgram builds a program from testdata into dir, and returns the path of the binary.
func buildProgram(dir, program string) string {
	binary := filepath.Join(dir, program)
	mustRun(exec.Command("go", "build", "-buildvcs=false", "-o", binary, "./testdata/"+program))
	return binary
}

// mustRun runs a command and returns its combined output.
func mustRun(command *exec.Cmd) string {
	output, err := command.CombinedOutput()
	if err != nil {
		abortOnError(fmt.Errorf("%s: %w: %s", command, err, output))
	}
	return string(output)
}

// programCost describes one run of a program from testdata.
type programCost struct {
	binaryMB, initMB, bytesSent float64
}

// measureProgram runs a program twice on a new server. It measures the second run, which finds its scripts cached.
func measureProgram(binary string, options ...string) programCost {
	fleet := startFleet(1)
	defer fleet.Close()
	bootstrapAMinuteAgo(fleet, nil)
	args := append([]string{fleet.Node(0).Addr()}, options...)
	mustRun(exec.Command(binary, args...))

	traced := exec.Command(binary, args...)
	traced.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	var trace string
	sent := bytesReceived(fleet.Node(0).Addr(), func() { trace = mustRun(traced) })
	return programCost{
		binaryMB:  float64(must(os.Stat(binary)).Size()) / 1e6,
		initMB:    initBytes(trace) / 1e6,
		bytesSent: sent,
	}
}

var initTraceLine = regexp.MustCompile(`(?m)^init .* clock, (\d+) bytes, \d+ allocs$`)

// initBytes sums the allocations of all packages in the output of GODEBUG=inittrace=1.
func initBytes(trace string) float64 {
	lines := initTraceLine.FindAllStringSubmatch(trace, -1)
	if len(lines) == 0 {
		abortOnError(fmt.Errorf("found no GODEBUG=inittrace=1 lines in %q", trace))
	}
	var total float64
	for _, line := range lines {
		total += must(strconv.ParseFloat(line[1], 64))
	}
	return total
}

// bytesReceived returns how many bytes a server receives while f runs.
func bytesReceived(addr string, f func()) float64 {
	client := redis.NewClient(&redis.Options{Addr: addr})
	defer client.Close()
	ownBytes := len(appendCommand(nil, "info", "stats")) // The second count includes its own request.
	before := readStat(client, "total_net_input_bytes")
	f()
	return readStat(client, "total_net_input_bytes") - before - float64(ownBytes)
}

// readStat returns a counter of INFO stats.
func readStat(client *redis.Client, counter string) float64 {
	info := client.InfoMap(context.Background(), "stats")
	abortOnError(info.Err())
	return must(strconv.ParseFloat(info.Item("Stats", counter), 64))
}

// idleCommandRate returns the commands per second that a server runs for a client which has locked and unlocked once.
func idleCommandRate(open func([]redis.UniversalClient) subject, idle time.Duration) float64 {
	ctx := context.Background()
	fleet := startFleet(1)
	defer fleet.Close()
	client := redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()})
	defer client.Close()
	s := open([]redis.UniversalClient{client})
	defer s.close()
	abortOnError(s.lockAndUnlock(ctx))

	const ownCommands = 1 // The second count includes the INFO of the first.
	before := readStat(client, "total_commands_processed")
	time.Sleep(idle)
	return (readStat(client, "total_commands_processed") - before - ownCommands) / idle.Seconds()
}
