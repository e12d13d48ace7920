package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// The row of the suite turns that compares what waiters cost a node with an earlier commit.

const (
	// baseCommit is the last release in which a waiter's poll was a single short script, without the restart guard.
	baseCommit = "cf9e098"
	// standbyHeartbeat is the time between two polls of a waiter with the default TTL.
	standbyHeartbeat = time.Second
)

var sameNamesRow = turnsRow{
	name:    "server cost: ten Lockers on the same 3,000 names, against `" + baseCommit + "`",
	aim:     aim{"1.3 at most", "${ratio.2} (${us.0} against ${base.0} µs)", "ratio", atMost(1.3)},
	measure: costOfSameNames(3000),
}

// costOfSameNames runs the program in the folder standby with this tree's library and with that of baseCommit.
// It needs git and the history.
func costOfSameNames(names int) func(time.Duration) numbers {
	return func(each time.Duration) numbers {
		folder := must(os.MkdirTemp("", "standby"))
		defer os.RemoveAll(folder)
		program, baseProgram, err := buildStandby(folder)
		if err != nil {
			fmt.Fprintln(progress, err)
			return numbers{"failed": 1}
		}
		window := max(each.Round(standbyHeartbeat), standbyHeartbeat)
		base, baseErr := measureStandby(baseProgram, names, window)
		got, err := measureStandby(program, names, window)
		if err := errors.Join(err, baseErr); err != nil {
			fmt.Fprintln(progress, err)
			return numbers{"failed": 1}
		}
		// A machine that cannot keep up sends fewer polls, which would hide their cost. So the worse ratio counts.
		ratio := max(got["us"]/base["us"], got["us_per_script"]/base["us_per_script"])
		return numbers{"us": got["us"], "base": base["us"], "ratio": ratio, "scripts": got["scripts"], "base_scripts": base["scripts"]}
	}
}

// buildStandby builds the program twice in a folder, and returns the paths of the two.
func buildStandby(folder string) (program, baseProgram string, err error) {
	program = filepath.Join(folder, "current")
	baseProgram = filepath.Join(folder, "base")
	archive := filepath.Join(folder, "base.tar")
	if err := os.CopyFS(filepath.Join(folder, "standby"), os.DirFS("standby")); err != nil {
		return "", "", err
	}
	for _, step := range []struct {
		dir  string
		args []string
	}{
		{"..", []string{"git", "archive", "--output", archive, baseCommit}},
		{folder, []string{"tar", "-xf", archive}},
		{folder, []string{"go", "build", "-trimpath", "-buildvcs=false", "-o", baseProgram, "./standby"}},
		{".", []string{"go", "build", "-trimpath", "-buildvcs=false", "-o", program, "./standby"}},
	} {
		command := exec.Command(step.args[0], step.args[1:]...)
		command.Dir = step.dir
		if output, err := command.CombinedOutput(); err != nil {
			return "", "", fmt.Errorf("%s: %w: %s", command, err, output)
		}
	}
	return program, baseProgram, nil
}

// measureStandby runs a program on a new node, and returns the CPU time that the node takes for each name and second
// while the calls wait. Every node of a fleet gets the same requests, and two cores could not serve three nodes.
func measureStandby(program string, names int, window time.Duration) (numbers, error) {
	fleet := start(1)
	defer fleet.Close()
	command := exec.Command(program, append([]string{strconv.Itoa(names)}, fleet.URLs()...)...)
	command.Stderr = progress
	input := must(command.StdinPipe())
	output := must(command.StdoutPipe())
	check(command.Start())
	giveUp := time.AfterFunc(6*patience, func() { _ = input.Close() })
	defer giveUp.Stop()
	if !bufio.NewScanner(output).Scan() {
		return nil, errors.Join(errors.New("standby did not get all names"), command.Wait())
	}

	time.Sleep(2 * standbyHeartbeat) // The other calls are refused and join the queues.
	since := served(fleet)
	began := time.Now()
	time.Sleep(window)
	used := since()
	seconds := time.Since(began).Seconds()
	_ = input.Close()
	micros := 1e6 * used["cpu_s"]
	return numbers{
		"us":            micros / seconds / float64(names),
		"us_per_script": micros / max(1, used["scripts"]),
		"scripts":       used["scripts"] / seconds,
	}, command.Wait()
}
