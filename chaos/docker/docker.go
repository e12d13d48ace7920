// Package docker registers the tier docker of the chaos suite. Its masters run in containers, which are killed, frozen
// and disconnected from their network.
//
// The package runs the docker command, and so uses the daemon that the command is configured for. It builds its image
// once from this machine's redis-server and redis-cli, so that no registry is needed. The environment variable
// REDLOCK_IMAGE selects another image, such as redis:7.4 or valkey/valkey:8 (see EnsureImage).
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

// ready returns an error unless a Docker daemon answers.
func ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := runDocker(ctx, "version", "--format", "{{.Server.Version}}"); err != nil {
		return fmt.Errorf("start Docker, or say with DOCKER_HOST where it is: no answer from the daemon: %w", err)
	}
	return nil
}

// RequireDocker skips the test if no Docker daemon answers. If the environment variable REDLOCK_TEST_REQUIRE contains
// "docker", it fails the test instead, so that CI cannot pass by skipping.
func RequireDocker(t testing.TB) {
	t.Helper()
	if err := ready(t.Context()); err != nil {
		Missing(t, err.Error())
	}
}

// Missing skips or fails the test as RequireDocker does. Call it when another prerequisite of containers is missing.
func Missing(t testing.TB, why string) {
	t.Helper()
	why += ": the part on containers is left out"
	if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "docker") {
		t.Fatal(why + "; REDLOCK_TEST_REQUIRE asks for it")
	}
	t.Skip(why)
}
