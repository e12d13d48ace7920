package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
)

// Every container and network has these labels. Volumes have none: they are
// anonymous, and go with their container.
const (
	fleetLabel = "io.quorumlock.redlock.fleet" // the fleet's name
	hostLabel  = "io.quorumlock.redlock.host"  // where its program runs
	pidLabel   = "io.quorumlock.redlock.pid"
)

// owner is what the labels say.
type owner struct{ fleet, host, pid string }

func labels(fleet string) []string {
	return []string{
		"--label", fleetLabel + "=" + fleet, "--label", hostLabel + "=" + hostname(), "--label", pidLabel + "=" + strconv.Itoa(os.Getpid()),
	}
}

func hostname() string {
	name, _ := os.Hostname()
	return name
}

// abandoned says whether the program of a fleet has ended. Of other machines it
// cannot know, and says no: several may share a daemon.
func abandoned(o owner) bool {
	pid, err := strconv.Atoi(o.pid)
	return err == nil && o.host == hostname() && !runs(pid)
}

// runs says whether there is a process. If its number was given out again, what
// it left stays a while longer.
func runs(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer func() { _ = p.Release() }()
	if runtime.GOOS == "windows" {
		return true // FindProcess has found it; on a Unix it always does
	}
	err = p.Signal(syscall.Signal(0))
	return err == nil || errors.Is(err, os.ErrPermission)
}

// remove takes away the containers and then the networks of the fleets that are
// ours.
func remove(ctx context.Context, ours func(owner) bool) error {
	var errs []error
	for _, c := range []struct{ list, remove []string }{
		{[]string{"ps", "--all"}, []string{"rm", "--force", "--volumes"}},
		{[]string{"network", "ls"}, []string{"network", "rm"}},
	} {
		ids, err := list(ctx, ours, c.list...)
		if len(ids) > 0 {
			err = do(ctx, append(c.remove, ids...)...)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// list returns the ids of what a command lists and a fleet owns that is ours.
func list(ctx context.Context, ours func(owner) bool, command ...string) (ids []string, err error) {
	format := fmt.Sprintf("{{.ID}}/{{.Label %q}}/{{.Label %q}}/{{.Label %q}}", fleetLabel, hostLabel, pidLabel)
	said, err := docker(ctx, append(command, "--no-trunc", "--filter", "label="+fleetLabel, "--format", format)...)
	for line := range strings.Lines(said) {
		if w := strings.Split(strings.TrimSpace(line), "/"); len(w) == 4 && ours(owner{w[1], w[2], w[3]}) {
			ids = append(ids, w[0])
		}
	}
	return ids, err
}
