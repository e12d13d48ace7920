package cli

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// PopText takes the next value from the command line or an environment variable, byte for byte.
// It replaces kong's PopValueInto, which goes through JSON and so turns bytes that are not UTF-8
// into U+FFFD. The parameter expected names the kind of value in an error message.
func PopText(ctx *kong.DecodeContext, expected string) (string, error) {
	token, err := ctx.Scan.PopValue(expected)
	if err != nil {
		return "", err
	}
	return token.String(), nil
}

// DecodeString is the kong mapper for all flags and arguments that are strings or lists of strings.
// Unlike kong's own mapper, it preserves bytes that are not UTF-8.
func DecodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx, "string")
	if err != nil {
		return err
	}
	target.SetString(text)
	return nil
}

// DecodeDuration is the kong mapper for all flags that are durations. A number without a unit
// means seconds, as it does for sleep(1) and timeout(1).
func DecodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx, "duration")
	if err != nil {
		return err
	}
	d, err := time.ParseDuration(text)
	if err != nil && strings.Trim(text, "+-.0123456789") == "" {
		d, err = time.ParseDuration(text + "s")
	}
	if err != nil {
		return fmt.Errorf("expected a duration as 5s, 1m30s or 250ms but got %q", text)
	}
	target.SetInt(int64(d))
	return nil
}

// WalkCommands calls visit for root and for every command below it, parents first. The path holds
// the words that select the command, such as "chaos" and "replay", and is empty for root.
func WalkCommands(root *kong.Node, visit func(path []string, command *kong.Node)) {
	var walk func(path []string, command *kong.Node)
	walk = func(path []string, command *kong.Node) {
		visit(path, command)
		for _, child := range command.Children {
			walk(append(slices.Clip(path), child.Name), child)
		}
	}
	walk(nil, root)
}
