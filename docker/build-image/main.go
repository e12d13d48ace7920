// Build-image builds the server image used by compose.yaml and the tests, and prints its name. The image is built from
// the redis-server and redis-cli binaries on PATH, so no registry access is required. If REDLOCK_IMAGE is set, that
// image is used instead, and is pulled if necessary.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"

	"github.com/quorumlock/redlock/chaos/docker"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	image, err := docker.EnsureImage(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(image)
}
