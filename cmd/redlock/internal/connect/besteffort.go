package connect

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/padding"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/redlock"
)

// Switch is a boolean flag that an environment variable can set. Unlike kong's bool, it treats an empty variable as
// false, and ignores the whitespace and quotes that environment files add.
type Switch bool

// IsBool tells kong that the flag needs no value.
func (*Switch) IsBool() bool { return true }

// Decode reads the value of the flag or the variable, if there is one. It is called by kong.
func (s *Switch) Decode(ctx *kong.DecodeContext) error {
	if ctx.Scan.Peek().Type != kong.FlagValueToken {
		*s = true
		return nil
	}
	switch text := padding.Trim(ctx.Scan.Pop().String()); strings.ToLower(text) {
	case "1", "true", "yes", "on":
		*s = true
	case "", "0", "false", "no", "off":
		*s = false
	default:
		return fmt.Errorf("expected true or false but got %q", text)
	}
	return nil
}

// addresses returns the addresses of the URLs, to which --best-effort has been applied. It returns none if a URL is not
// valid, and leaves the error to [Flags.Open].
func (f *Flags) addresses() []*address.Address {
	addresses, _ := address.ParseList(f.Nodes)
	if f.BestEffort && address.SetBestEffort(addresses) != nil {
		return nil
	}
	return addresses
}

// IsBestEffort reports whether the flag or the URLs ask for best effort.
func (f *Flags) IsBestEffort() bool { return bool(f.BestEffort) || address.IsBestEffort(f.addresses()) }

// RefuseBestEffort returns an error if best effort is enabled. Subcommands that verify the lock guarantees call it.
func (f *Flags) RefuseBestEffort(subcommand string) error {
	if !f.IsBestEffort() {
		return nil
	}
	return fmt.Errorf("best-effort mode does not provide the guarantees that this command checks (%s); "+
		"run %s without best-effort mode, or test these nodes with redlock doctor or redlock bench", cli.BestEffortRisks, subcommand)
}

// ErrKeysAreSharded says why the locks on a cluster or behind a proxy cannot be listed with best effort.
var ErrKeysAreSharded = errors.New("cannot scan keys that are sharded across several servers: " +
	"use redlock inspect to check a single lock")

// FindShardedNode returns the name of a node that has been found to have its keys on several servers, if there is one.
func FindShardedNode(lockers ...*redlock.Locker) (name string, found bool) {
	for _, locker := range lockers {
		for _, n := range opaque.Pointer(locker).Acquirer().Group.Nodes {
			if !n.HasOneServer() {
				return n.Addr(), true
			}
		}
	}
	return "", false
}

// IsBestEffort reports whether the node is used with best effort. It may then be a proxy or a whole cluster.
func (n Node) IsBestEffort() bool { return n.Guard == address.GuardBestEffort }

// NewPlainClient returns a client for commands that the library does not send. It gives up on each after timeout.
func (n Node) NewPlainClient(timeout time.Duration) redis.UniversalClient {
	if n.IsWholeCluster() {
		client := n.NewClusterClient(timeout)
		client.AddHook(goredis.PasswordHook{})
		return client
	}
	client := n.NewClient(timeout)
	client.AddHook(goredis.PasswordHook{})
	if n.IsBestEffort() {
		goredis.OmitHelloOn(client)
	}
	return client
}
