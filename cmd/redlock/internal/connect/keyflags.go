package connect

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/internal/address"
	"github.com/quorumlock/redlock/internal/padding"
)

// VerbatimFlag belongs in every subcommand that has --namespace or --prefix. [CleanKeyFlags] reads it.
type VerbatimFlag struct {
	Verbatim bool `help:"Take the namespace and the prefix byte for byte, even with blanks, quotes or line ends around them."`
}

// CleanKeyFlags keeps padding out of the flags that become part of every key, --namespace and --prefix, unless
// the command line has --verbatim.
//
// A variable loses its padding, which environment files add. Padding in a flag is refused instead: somebody may
// have typed it on purpose, and dropping it would then let this client run beside the holder of the lock.
func CleanKeyFlags(selected *kong.Context) error {
	flags := selected.Flags()
	if slices.ContainsFunc(flags, func(flag *kong.Flag) bool { return flag.Name == "verbatim" && flag.Target.Bool() }) {
		return nil
	}
	for _, flag := range flags {
		if flag.Name != "namespace" && flag.Name != "prefix" {
			continue
		}
		source := "--" + flag.Name
		if len(flag.Envs) > 0 && !isOnCommandLine(selected, flag) {
			source = flag.Envs[0]
			flag.Target.SetString(padding.Trim(flag.Target.String()))
		}
		if err := checkKeyPart(source, flag.Target.String()); err != nil {
			return err
		}
	}
	return nil
}

func isOnCommandLine(selected *kong.Context, flag *kong.Flag) bool {
	return slices.ContainsFunc(selected.Path, func(element *kong.Path) bool { return element.Flag == flag })
}

// checkKeyPart returns an error if a namespace or prefix is clearly a slip. source names its flag or variable.
func checkKeyPart(source, value string) error {
	if address.HasPassword(value) {
		return fmt.Errorf("%s looks like an address with a password: give that to --nodes, or add --verbatim if it is meant", source)
	}
	if slip := padding.Describe(value); slip != "" {
		return fmt.Errorf("%s %s, so its locks would not exclude those of other clients: "+
			"remove that, or add --verbatim if all clients have it", source, slip)
	}
	return nil
}
