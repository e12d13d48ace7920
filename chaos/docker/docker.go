// Package docker brings the tier of containers to the chaos suite: masters that are
// killed by the kernel, frozen as a process group, and unplugged from their network.
//
// It needs the docker command, and talks to the daemon that this one talks to. The
// image is made once of the redis-server and redis-cli of this machine, so that no
// registry is needed; REDLOCK_IMAGE in the environment names another, such as
// redis:7.4 or valkey/valkey:8 (see EnsureImage).
package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/child"
)

// docker runs the docker command, which knows how to reach the daemon, and returns
// what it prints. An error has the whole command, to be typed again.
func docker(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // for a daemon that hangs
	defer cancel()
	return long(ctx, nil, args...)
}

// do is docker where nobody reads what it prints.
func do(ctx context.Context, args ...string) error {
	_, err := docker(ctx, args...)
	return err
}

// long is docker for what takes its time, and may read something.
func long(ctx context.Context, in io.Reader, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stdin = in
	child.OwnGroup(cmd) // A Ctrl-C that ends a run must not end the commands that heal its nodes.
	out, err := cmd.Output()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(failed.Stderr))
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return "", fmt.Errorf("docker %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// ready returns nil if a daemon answers, else why it does not.
func ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := do(ctx, "version", "--format", "{{.Server.Version}}"); err != nil {
		return fmt.Errorf("start Docker, or say with DOCKER_HOST where it is: no answer from the daemon: %w", err)
	}
	return nil
}

// RequireDocker skips the test where no daemon answers, saying what is left
// out. With REDLOCK_TEST_REQUIRE containing "docker" in the environment, as in
// CI, it fails the test instead: a run that skipped is not a run that passed.
func RequireDocker(t testing.TB) {
	t.Helper()
	if err := ready(t.Context()); err != nil {
		Missing(t, err.Error())
	}
}

// Missing skips or fails the test as RequireDocker does, for something else
// that containers need.
func Missing(t testing.TB, why string) {
	t.Helper()
	why += ": the part on containers is left out"
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "docker") {
		t.Fatal(why + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(why)
}
