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

const startBound = 30 * time.Second

// node is one master. What breaks or heals it does nothing where there is nothing to do: to kill
// a dead one, to pause one that is dead or paused, and so on.
type node struct {
	fleet          *fleet
	name, ip, addr string // ip is in the fleet's network; addr is where clients reach it

	mu                   sync.Mutex // held by who breaks or heals it
	running, paused, cut bool
}

// create makes the container. Flags are a whole command line for our image and for the official ones.
func (n *node) create(ctx context.Context) error {
	f := n.fleet
	args := append([]string{"create", "--name", n.name, "--network", f.name, "--ip", n.ip}, labels(f.name)...)
	if !f.direct {
		args = append(args, "--publish", n.addr+":6379")
	}
	if n.persists() {
		args = append(args, f.image, "--appendonly", "yes", "--appendfsync", f.persist)
	} else { // in memory, so that a restart also forgets what a client had it save
		args = append(args, "--tmpfs", fmt.Sprintf("/data:uid=%d", redisUser), f.image, "--appendonly", "no")
	}
	return do(ctx, append(args, "--save", "", "--maxmemory-policy", "noeviction", "--loglevel", "warning",
		"--protected-mode", "no", // clients do not come from the container's loopback
	)...)
}

func (n *node) persists() bool { return n.fleet.persist == "everysec" || n.fleet.persist == "always" }

// turn has a command change a state, unless that is so already.
func turn(ctx context.Context, state *bool, to bool, args ...string) (err error) {
	if *state != to {
		if err = do(ctx, args...); err == nil {
			*state = to
		}
	}
	return err
}

// start returns when the server answers, its file loaded.
func (n *node) start(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, startBound)
	defer cancel()
	if err := turn(bounded, &n.running, true, "start", n.name); err != nil {
		return err
	}
	for err := n.ping(bounded); err != nil; err = n.ping(bounded) {
		if runs, inspectErr := n.runs(bounded); !runs {
			ctx, cancel := context.WithTimeout(ctx, startBound)
			defer cancel()
			log, _ := exec.CommandContext(ctx, "docker", "logs", "--tail", "20", n.name).CombinedOutput()
			return fmt.Errorf("docker: %s does not start: %w\nits log ends:\n%s", n.name, errors.Join(err, inspectErr), log)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// runs asks the daemon whether the container does.
func (n *node) runs(ctx context.Context) (bool, error) {
	said, err := docker(ctx, "inspect", "--format", "{{.State.Running}}", n.name)
	return said == "true", err
}

// ping asks from inside only where it must: to start a command in a container costs as much as
// a fifth of the container. With -e that fails also where the server answers with an error, as
// it does while it loads its file.
func (n *node) ping(ctx context.Context) error {
	if n.cut {
		return do(ctx, "exec", n.name, "redis-cli", "-e", "ping")
	}
	return n.ask(ctx, redis.Options{MaxRetries: -1, DialerRetries: 1}, "ping")
}

// command asks as clients do, and tries again for a while: a node may be late in coming back.
func (n *node) command(ctx context.Context, args ...any) error {
	return n.ask(ctx, redis.Options{}, args...)
}

func (n *node) ask(ctx context.Context, o redis.Options, args ...any) error {
	o.Addr, o.ContextTimeoutEnabled = n.addr, true
	c := redis.NewClient(&o)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, startBound)
	defer cancel()
	if err := c.Do(ctx, args...).Err(); err != nil {
		return fmt.Errorf("%s: %w", n.name, err)
	}
	return nil
}

// kill ends the server at once with SIGKILL, paused or not.
func (n *node) kill(ctx context.Context) error {
	if err := turn(ctx, &n.running, false, "kill", n.name); err != nil {
		if runs, inspectErr := n.runs(ctx); runs || inspectErr != nil { // else it had died by itself
			return err
		}
	}
	n.running, n.paused = false, false
	return nil
}

// restart starts the server anew, with the data that it has persisted, or in a new container
// with a new volume. One that was unplugged stays so.
func (n *node) restart(ctx context.Context, empty bool) error {
	err := n.kill(ctx)
	if err == nil && empty && n.persists() { // else its data is gone already
		cut := n.cut
		n.cut = false
		err = errors.Join(do(ctx, "rm", "--force", "--volumes", n.name), n.create(ctx), n.unplug(ctx, cut))
	}
	if err != nil {
		return err
	}
	return n.start(ctx)
}

// pause freezes every process of the container, as SIGSTOP would, or thaws them.
func (n *node) pause(ctx context.Context, on bool) error {
	if !on || !n.running {
		return turn(ctx, &n.paused, false, "unpause", n.name)
	}
	for end := time.Now().Add(startBound); ; {
		// runc gives up soon where a busy machine takes its time to freeze a process.
		err := turn(ctx, &n.paused, true, "pause", n.name)
		if err == nil || !strings.Contains(err.Error(), "unable to freeze") || time.Now().After(end) {
			return err
		}
	}
}

// unplug takes the node off the network, or puts it back at its address. The server runs on.
func (n *node) unplug(ctx context.Context, on bool) error {
	if on {
		return turn(ctx, &n.cut, true, "network", "disconnect", "--force", n.fleet.name, n.name)
	}
	return turn(ctx, &n.cut, false, "network", "connect", "--ip", n.ip, n.fleet.name, n.name)
}
