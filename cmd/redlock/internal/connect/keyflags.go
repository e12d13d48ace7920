package connect

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/internal/padding"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// VerbatimFlag belongs in every subcommand that has --namespace. [CleanKeyFlags] reads it.
type VerbatimFlag struct {
	Verbatim bool `group:"Connection" help:"Use the namespace and the key prefix exactly as given, including surrounding whitespace, quotes or line breaks."`
}

// CleanKeyFlags keeps padding (surrounding whitespace, quotes or a byte-order mark) out of the namespace and the key
// prefix, unless --verbatim is set.
//
// Padding is trimmed from the environment variables, because environment files add it. In a flag it may be intentional,
// and trimming it would break mutual exclusion with clients that use the exact value. So --namespace rejects it, and
// --prefix, which is a part of the lock's name, preserves it.
func CleanKeyFlags(selected *kong.Context) error {
	namespace := flagNamed(selected, "namespace")
	if namespace == nil || flagNamed(selected, "verbatim").Target.Bool() {
		return nil
	}
	for _, flag := range []*kong.Flag{namespace, flagNamed(selected, "prefix")} {
		if flag == nil || len(flag.Envs) == 0 || isOnCommandLine(selected, flag) {
			continue
		}
		flag.Target.SetString(padding.Trim(flag.Target.String()))
		if err := checkKeyPart(flag.Envs[0], flag.Target.String()); err != nil {
			return err
		}
	}
	return checkKeyPart("--namespace", namespace.Target.String())
}

// flagNamed returns a flag of the selected subcommand, or nil if it has none of that name.
func flagNamed(selected *kong.Context, name string) *kong.Flag {
	for _, flag := range selected.Flags() {
		if flag.Name == name {
			return flag
		}
	}
	return nil
}

func isOnCommandLine(selected *kong.Context, flag *kong.Flag) bool {
	return slices.ContainsFunc(selected.Path, func(element *kong.Path) bool { return element.Flag == flag })
}

// checkKeyPart returns an error if a namespace or key prefix is clearly a mistake. source names its flag or variable.
func checkKeyPart(source, value string) error {
	if address.HasPassword(value) {
		return fmt.Errorf("%s looks like an address with a password: pass it to --nodes instead, "+
			"or add --verbatim if this is intentional", source)
	}
	if mistake := padding.Describe(value); mistake != "" {
		return fmt.Errorf("%s %s, so locks would not be mutually exclusive with other clients: "+
			"remove the extra characters, or add --verbatim if all clients use this exact value", source, mistake)
	}
	return nil
}
