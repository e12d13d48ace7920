// Package testnode makes the nodes of package redlocktest available to the library's in-package tests.
//
// Those tests cannot import redlocktest, which imports the library to make Lockers. They import this package instead.
// An external test file of their package imports [github.com/quorumlock/redlock/internal/test/testnode/link], which
// connects the two.
package testnode

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Node has the methods of a redlocktest.Node that these tests use.
type Node interface {
	Addr() string
	Client() redis.UniversalClient
	Options() *redis.Options
	Kill()
	Restart() error
	Pause()
	Resume()
	Delay(time.Duration)
	Cut()
	CutIn()
	CutOut()
	Mend()
	ResetConnections()
}

// Config says which node to start. Each field stands for the option of redlocktest with that name.
type Config struct {
	Piped     bool
	Processes bool
	Proxied   bool
	Persist   bool
	Args      []string
}

// Option changes a Config.
type Option func(*Config)

// Piped makes an embedded node for a synctest bubble.
func Piped() Option { return func(c *Config) { c.Piped = true } }

// Processes starts a real server, and skips the test if none is installed.
func Processes() Option { return func(c *Config) { c.Processes = true } }

// Proxied puts a proxy in front of a real server, so that tests can inject network faults.
func Proxied() Option { return func(c *Config) { c.Proxied = true } }

// Persist lets all data survive a restart.
func Persist() Option { return func(c *Config) { c.Persist = true } }

// Args adds to the command line of a real server.
func Args(args ...string) Option { return func(c *Config) { c.Args = append(c.Args, args...) } }

// Start is set by package link.
var Start func(testing.TB, Config) Node

// New starts a node that is stopped when the test ends.
func New(t testing.TB, opts ...Option) Node {
	t.Helper()
	if Start == nil {
		t.Fatal("testnode: an external test file of this package must import internal/test/testnode/link")
	}
	var config Config
	for _, option := range opts {
		option(&config)
	}
	return Start(t, config)
}
