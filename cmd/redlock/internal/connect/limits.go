package connect

import (
	"time"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

const (
	// maxURLs limits --nodes, because each node costs connections with their buffers.
	maxURLs = 1000
	// maxNodeTimeout keeps the multiples of a node timeout from overflowing.
	maxNodeTimeout = 10 * 365 * 24 * time.Hour
	// maxPrefixBytes limits the namespace and the key prefix, which each of thousands of keys may repeat.
	maxPrefixBytes = 4 << 10
)

// CheckLimits returns an error if the selected subcommand has flags of [Flags] that are beyond their limits.
func CheckLimits(selected *kong.Context) error {
	given := Flags{
		Nodes:       flagValue[NodeList](selected, "nodes"),
		Namespace:   flagValue[string](selected, "namespace"),
		Prefix:      flagValue[string](selected, "prefix"),
		NodeTimeout: flagValue[time.Duration](selected, "node-timeout"),
	}
	keys := given.Keys()
	var mistakes cli.Clauses
	mistakes.AddIf(len(keys.Namespace) > maxPrefixBytes, "a namespace of %d bytes: at most %d", len(keys.Namespace), maxPrefixBytes)
	mistakes.AddIf(len(keys.Prefix) > maxPrefixBytes, "--prefix of %d bytes: at most %d", len(keys.Prefix), maxPrefixBytes)
	mistakes.AddIf(given.NodeTimeout < 0 || given.NodeTimeout > maxNodeTimeout,
		"--node-timeout %v: from 0 to 10 years (a number alone is seconds)", given.NodeTimeout)
	return mistakes.Err()
}

// flagValue returns the value of a flag, or the zero value if the selected subcommand has none of that name.
func flagValue[T any](selected *kong.Context, name string) (value T) {
	if flag := flagNamed(selected, name); flag != nil {
		value = flag.Target.Interface().(T)
	}
	return value
}
