package connect

import (
	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

const (
	// maxURLs limits --nodes, because each node costs connections with their buffers.
	maxURLs = 1000
	// maxPrefixBytes limits the namespace and the key prefix, which each of thousands of keys may repeat.
	maxPrefixBytes = 4 << 10
)

// CheckLimits returns an error if the selected subcommand has flags of [Flags] that are beyond their limits.
func CheckLimits(selected *kong.Context) error {
	given := Flags{
		Nodes:     flagValue[NodeList](selected, "nodes"),
		Namespace: flagValue[string](selected, "namespace"),
		Prefix:    flagValue[string](selected, "prefix"),
	}
	keys := given.Keys()
	var mistakes cli.Clauses
	mistakes.AddIf(len(keys.Namespace) > maxPrefixBytes, "the namespace is too long: got %d bytes, the limit is %d", len(keys.Namespace), maxPrefixBytes)
	mistakes.AddIf(len(keys.Prefix) > maxPrefixBytes, "the key prefix is too long: got %d bytes, the limit is %d", len(keys.Prefix), maxPrefixBytes)
	return mistakes.Err()
}

// flagValue returns the value of a flag, or the zero value if the selected subcommand has none of that name.
func flagValue[T any](selected *kong.Context, name string) (value T) {
	if flag := flagNamed(selected, name); flag != nil {
		value = flag.Target.Interface().(T)
	}
	return value
}
