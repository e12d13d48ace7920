package connect

import "github.com/alecthomas/kong"

// CheckLimits returns an error if the namespace or key prefix of the selected subcommand exceeds the library's limit.
// Some subcommands use them before they open a Locker.
func CheckLimits(selected *kong.Context) error {
	given := Flags{
		Nodes:     flagValue[NodeList](selected, "nodes"),
		Namespace: flagValue[string](selected, "namespace"),
		Prefix:    flagValue[string](selected, "prefix"),
	}
	return given.Keys().CheckLimits()
}

// flagValue returns the value of a flag, or the zero value if the selected subcommand has none of that name.
func flagValue[T any](selected *kong.Context, name string) (value T) {
	if flag := flagNamed(selected, name); flag != nil {
		value = flag.Target.Interface().(T)
	}
	return value
}
