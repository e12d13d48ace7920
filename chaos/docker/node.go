package docker

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const startTimeout = 30 * time.Second

// node is one master in a container. It tracks the container's state, so that a redundant operation does nothing.
// Examples are killing a dead node, and pausing a node that is dead or paused.
type node struct {
	fleet *fleet
	name  string
	// ip is the node's address in the fleet's network.
	ip string
	// addr is the host and port at which clients reach the node.
	addr string

	// mu guards running, paused and cut. It is held while a fault begins or ends.
	mu                   sync.Mutex
	running, paused, cut bool
}

// create creates the container. Its command consists only of flags, which both LocalImage and the official images
// accept.
func (n *node) create(ctx context.Context) error {
	f := n.fleet
	args := append([]string{"create", "--name", n.name, "--network", f.name, "--ip", n.ip}, labels(f.name)...)
	if !f.direct {
		args = append(args, "--publish", n.addr+":6379")
	}
	if n.persists() {
		args = append(args, f.image, "--appendonly", "yes", "--appendfsync", f.persist)
	} else {
		// The data directory is in memory, so that a restart also loses any snapshot that a client has requested.
		args = append(args, "--tmpfs", fmt.Sprintf("/data:uid=%d", redisUser), f.image, "--appendonly", "no")
	}
	return runDocker(ctx, append(args, "--save", "", "--maxmemory-policy", "noeviction", "--loglevel", "warning",
		"--protected-mode", "no", // Clients do not connect through the container's loopback interface.
	)...)
}

func (n *node) persists() bool { return n.fleet.persist == "everysec" || n.fleet.persist == "always" }

// changeState runs a docker command and sets *state if the command succeeds. It does nothing if *state already has the
// wanted value.
func changeState(ctx context.Context, state *bool, to bool, args ...string) (err error) {
	if *state != to {
		if err = runDocker(ctx, args...); err == nil {
			*state = to
		}
	}
	return err
}

// start starts the container, and returns when the server has loaded its data and answers.
func (n *node) start(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := changeState(bounded, &n.running, true, "start", n.name); err != nil {
		return err
	}
	for err := n.ping(bounded); err != nil; err = n.ping(bounded) {
		if running, inspectErr := n.inspectRunning(bounded); !running {
			ctx, cancel := context.WithTimeout(ctx, startTimeout)
			defer cancel()
			log, _ := exec.CommandContext(ctx, "docker", "logs", "--tail", "20", n.name).CombinedOutput()
			return fmt.Errorf("docker: container %s failed to start: %w\nlast lines of its log:\n%s", n.name, errors.Join(err, inspectErr), log)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// inspectRunning asks the daemon whether the container is running.
func (n *node) inspectRunning(ctx context.Context) (bool, error) {
	output, err := docker(ctx, "inspect", "--format", "{{.State.Running}}", n.name)
	return output == "true", err
}

// ping returns nil if the server answers. It uses docker exec only for a disconnected node, because an exec costs a
// fifth as much as starting a container. The flag -e makes redis-cli fail on an error reply, which the server gives
// while it loads its data.
func (n *node) ping(ctx context.Context) error {
	if n.cut {
		return runDocker(ctx, "exec", n.name, "redis-cli", "-e", "ping")
	}
	return n.send(ctx, redis.Options{MaxRetries: -1, DialerRetries: 1}, "ping")
}

// command sends a Redis command with the default retries of go-redis, because a node may be slow to recover.
func (n *node) command(ctx context.Context, args ...any) error {
	return n.send(ctx, redis.Options{}, args...)
}

func (n *node) send(ctx context.Context, o redis.Options, args ...any) error {
	o.Addr, o.ContextTimeoutEnabled = n.addr, true
	c := redis.NewClient(&o)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := c.Do(ctx, args...).Err(); err != nil {
		return fmt.Errorf("%s: %w", n.name, err)
	}
	return nil
}

// kill terminates the server with SIGKILL, even if it is paused.
func (n *node) kill(ctx context.Context) error {
	if err := changeState(ctx, &n.running, false, "kill", n.name); err != nil {
		// The error does not matter if the container has already exited by itself.
		if running, inspectErr := n.inspectRunning(ctx); running || inspectErr != nil {
			return err
		}
	}
	n.running, n.paused = false, false
	return nil
}

// restart kills the server and starts it again. It keeps the persisted data unless empty is set, in which case a new
// container with a new volume replaces the old one. A disconnected node stays disconnected.
func (n *node) restart(ctx context.Context, empty bool) error {
	err := n.kill(ctx)
	if err == nil && empty && n.persists() { // Without persistence the kill has already erased the data.
		cut := n.cut
		n.cut = false
		err = errors.Join(runDocker(ctx, "rm", "--force", "--volumes", n.name), n.create(ctx), n.setDisconnected(ctx, cut))
	}
	if err != nil {
		return err
	}
	return n.start(ctx)
}

// setPaused freezes every process of the container, as SIGSTOP would, or thaws them.
func (n *node) setPaused(ctx context.Context, on bool) error {
	if !on || !n.running {
		return changeState(ctx, &n.paused, false, "unpause", n.name)
	}
	for end := time.Now().Add(startTimeout); ; {
		// On a busy machine runc may give up before the process is frozen, so that error is retried.
		err := changeState(ctx, &n.paused, true, "pause", n.name)
		if err == nil || !strings.Contains(err.Error(), "unable to freeze") || time.Now().After(end) {
			return err
		}
	}
}

// setDisconnected takes the node off the network, or puts it back at its address. The server keeps running.
func (n *node) setDisconnected(ctx context.Context, on bool) error {
	if on {
		return changeState(ctx, &n.cut, true, "network", "disconnect", "--force", n.fleet.name, n.name)
	}
	return changeState(ctx, &n.cut, false, "network", "connect", "--ip", n.ip, n.fleet.name, n.name)
}
