package main

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// How long a node has to answer, if that is not given.
const (
	brisk   = 250 * time.Millisecond // the longest that it has when locks are taken
	patient = time.Second            // for doctor
)

// fleetFlags say which masters a command is about.
type fleetFlags struct {
	Nodes       nodeList      `placeholder:"URL" env:"REDLOCK_NODES" help:"The masters, all of them, with commas between: redis://user:password@host:6379/0, rediss:// for TLS, unix:///path; passwords percent-encoded. On a command line others can read a password: rather set the variable."`
	Prefix      string        `help:"Put before every name, as the option WithKeyPrefix of the library."`
	NodeTimeout time.Duration `placeholder:"DUR" help:"How long a node has to answer (default: a twentieth of the TTL, 10ms to 250ms)."`
}

// ttlFlags say how long locks live, for commands that take part in the voting.
type ttlFlags struct {
	TTL    time.Duration `name:"ttl" default:"10s" help:"How long a lock lives on the nodes unless it is renewed, which is done every third of it (default: ${default})."`
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" help:"The longest TTL to ask for (default: what the nodes allow). Nodes that are all new keep it, or else --ttl, as their MaxTTL."`
}

// open makes a Locker of the nodes.
func (f *fleetFlags) open(opts ...redlock.Option) (*redlock.Locker, error) {
	if len(f.Nodes) == 0 {
		return nil, fmt.Errorf("%w: no nodes: give --nodes URL,URL,… or set REDLOCK_NODES", redlock.ErrConfig)
	}
	opts = append(opts, redlock.WithKeyPrefix(f.Prefix))
	if f.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(f.NodeTimeout))
	}
	return redlock.Open(f.Nodes, opts...)
}

// look opens the nodes to look at them, or to delete keys. Such a Locker does
// not vote and leaves the guard's records alone, so that any TTL will do. It
// does not notice a partial list of nodes: see refusal.
func (f *fleetFlags) look() (*redlock.Locker, error) {
	ttl := max(10*time.Second, 4*f.NodeTimeout)
	return f.open(redlock.WithTTL(ttl), redlock.WithoutRestartGuard(), redlock.WithoutFencing())
}

// client is one to look at a node with, beside what the library does. It asks once, and
// gives up after --node-timeout or else the usual time.
func (f *fleetFlags) client(i int, usual time.Duration) (*redis.Client, error) {
	opts, err := node.ParseURL(f.Nodes[i])
	if err != nil {
		return nil, fmt.Errorf("redlock: node %d: not a URL", i+1) // the error may tell its password
	}
	timeout := cmp.Or(f.NodeTimeout, usual)
	opts.MaxRetries, opts.DialerRetries = -1, 1
	opts.DialTimeout, opts.ReadTimeout, opts.WriteTimeout = timeout, timeout, timeout
	opts.ContextTimeoutEnabled = true
	opts.Protocol = 2
	opts.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return redis.NewClient(opts), nil
}

// each asks all nodes at once.
func each[T any](f *fleetFlags, usual time.Duration, ask func(*redis.Client) T) ([]T, error) {
	answers := make([]T, len(f.Nodes))
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range f.Nodes {
		client, err := f.client(i, usual)
		if err != nil {
			return answers, err
		}
		wg.Go(func() {
			defer client.Close()
			answers[i] = ask(client)
		})
	}
	return answers, nil
}

func (t *ttlFlags) options() []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(t.TTL)}
	if t.MaxTTL != 0 {
		opts = append(opts, redlock.WithMaxTTL(t.MaxTTL))
	}
	return opts
}

// refuse says why a command ends, and returns the exit status.
func (a app) refuse(status int, format string, args ...any) int {
	fmt.Fprintln(a.stderr, printable(fmt.Sprintf(format, args...)))
	return status
}

// fail is refuse for an error of the library.
func (a app) fail(err error) int {
	return a.refuse(when(misused(err), exitUsage, exitNothing), "%v", err)
}

// misused reports whether the nodes or the command line cannot be used so. What a round
// came to has the faults of single nodes beside it, of which the others may make up.
func misused(err error) bool {
	return (errors.Is(err, redlock.ErrConfig) || errors.Is(err, redlock.ErrDuplicateNode)) &&
		!errors.Is(err, redlock.ErrNoQuorum) && !errors.Is(err, redlock.ErrHeld)
}

// unreadable reports whether an error is about the command line, as against what a node said.
func unreadable(err error) bool {
	return errors.Is(err, redlock.ErrConfig) && !errors.As(err, new(*redlock.NodeError))
}

// ofNode is an error without the address of its node.
func ofNode(err error) error {
	if ne, ok := errors.AsType[*redlock.NodeError](err); ok {
		return ne.Err
	}
	return err
}
