// Package link lets package testnode start the nodes of package redlocktest. Import it for that side effect.
package link

import (
	"testing"

	"github.com/quorumlock/redlock/internal/test/testnode"
	"github.com/quorumlock/redlock/redlocktest"
)

func init() { testnode.Start = start }

func start(t testing.TB, config testnode.Config) testnode.Node {
	t.Helper()
	opts := []redlocktest.Option{redlocktest.Args(config.Args...)}
	if config.Piped {
		opts = append(opts, redlocktest.Piped())
	}
	if config.Processes {
		redlocktest.RequireServer(t)
		opts = append(opts, redlocktest.Processes())
	}
	if config.Proxied {
		opts = append(opts, redlocktest.Proxied())
	}
	if config.Persist {
		opts = append(opts, redlocktest.Persist(redlocktest.Always))
	}
	return redlocktest.New(t, 1, opts...).Node(0)
}
