// Package docker registers the "docker" tier of the chaos suite. The tier runs masters in containers and injects faults
// by killing them, pausing them and disconnecting them from their network.
//
// The package invokes the docker command and uses whichever daemon that command is configured for. By default, it
// builds an image once from the local redis-server and redis-cli binaries, so it needs no registry. To use another
// image, such as redis:7.4 or valkey/valkey:8, set the REDLOCK_IMAGE environment variable (see [EnsureImage]).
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

// docker runs the docker command and returns its output. An error includes the whole command line, so that a user can
// repeat it.
func docker(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // The daemon may hang.
	defer cancel()
	return dockerWithoutTimeout(ctx, nil, args...)
}

// runDocker is like docker, but discards the output.
func runDocker(ctx context.Context, args ...string) error {
	_, err := docker(ctx, args...)
	return err
}

// dockerWithoutTimeout is like docker, for slow commands such as pull and import. The command reads its standard input
// from in, which may be nil.
func dockerWithoutTimeout(ctx context.Context, in io.Reader, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stdin = in
	child.SetProcessGroup(cmd) // A Ctrl-C that ends a run must not end the commands that heal its nodes.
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

// ready returns an error unless a Docker daemon answers.
func ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := runDocker(ctx, "version", "--format", "{{.Server.Version}}"); err != nil {
		return fmt.Errorf("cannot reach the Docker daemon (start Docker or set DOCKER_HOST to its address): %w", err)
	}
	return nil
}

// RequireDocker skips the test if the Docker daemon is unreachable. If the REDLOCK_TEST_REQUIRE environment variable
// contains "docker", it fails the test instead, which prevents CI from silently skipping it.
func RequireDocker(t testing.TB) {
	t.Helper()
	if err := ready(t.Context()); err != nil {
		Missing(t, err.Error())
	}
}

// Missing skips or fails the test in the same way as [RequireDocker]. Call it when a container test is missing a
// prerequisite other than the daemon.
func Missing(t testing.TB, why string) {
	t.Helper()
	why += ": container tests cannot run"
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "docker") {
		t.Fatal(why + "; REDLOCK_TEST_REQUIRE does not allow skipping them")
	}
	t.Skip(why)
}
