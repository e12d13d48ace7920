package cli

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

const (
	// maxWords limits a command line, because kong keeps a copy of all remaining words for each flag.
	maxWords = 2500
	// maxListLength limits the values of a flag that is a list.
	maxListLength = 1000
)

// Parse has kong parse the arguments, unless they are too many for it.
func Parse(parser *kong.Kong, args []string) (*kong.Context, error) {
	if words := countWords(args); words > maxWords {
		return nil, fmt.Errorf("too many flags and arguments: got %d, the limit is %d", words, maxWords)
	}
	return parser.Parse(args)
}

// countWords counts the arguments as kong sees them, for which "-qv" is two.
func countWords(args []string) int {
	words := len(args)
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") {
			words += max(0, len(arg)-len("-q"))
		}
	}
	return words
}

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

// DecodeList is the kong mapper for flags that are lists with commas. Kong's own takes quadratic time for a long value.
func DecodeList(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx, "string")
	if err != nil {
		return err
	}
	for value := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		if target.Len() == maxListLength {
			return fmt.Errorf("too many values: the limit is %d", maxListLength)
		}
		element := reflect.ValueOf(value).Convert(target.Type().Elem())
		target.Set(reflect.Append(target, element))
	}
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
		return fmt.Errorf("expected a duration such as 5s, 1m30s or 250ms but got %q", text)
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
