package main

import (
	"reflect"
	"strings"

	"github.com/alecthomas/kong"
)

// popText takes the next value from the command line or a variable, byte for byte. kong's own
// PopValueInto goes through JSON, which turns whatever is not UTF-8 into U+FFFD.
func popText(ctx *kong.DecodeContext, what string) (string, error) {
	token, err := ctx.Scan.PopValue(what)
	if err != nil {
		return "", err
	}
	return token.String(), nil
}

// decodeString reads every flag and argument that is a string, or a list of strings.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popText(ctx, "string")
	if err != nil {
		return err
	}
	target.SetString(text)
	return nil
}

// kong copies the rest of the command line for each flag, and for each word of a command that
// it passes through. That costs the square of their number, so the two lists that may be long
// are read here: the names of exec, and its command.

// nameList is the value of --name.
type nameList []string

// Decode is called by kong for a --name. It also takes those that follow directly.
func (l *nameList) Decode(ctx *kong.DecodeContext) error {
	for {
		name, err := popText(ctx, "string")
		if err != nil {
			return err
		}
		*l = append(*l, name)
		l.popJoined(ctx.Scan)
		if ctx.Scan.Peek().String() != "--name" {
			return nil
		}
		ctx.Scan.Pop()
	}
}

// popJoined takes the names that come next in the form --name=NAME.
func (l *nameList) popJoined(scan *kong.Scanner) {
	for {
		name, joined := strings.CutPrefix(scan.Peek().String(), "--name=")
		if !joined {
			return
		}
		*l = append(*l, name)
		scan.Pop()
	}
}

// splitCommand cuts a command line of exec behind the first word that must belong to the command.
// That is the word after "--", or the second of two words in a row that do not begin with a
// hyphen, since no flag takes two values. Only the head is given to kong.
func splitCommand(args []string) (head, tail []string) {
	if args[0] != "exec" {
		return args, nil
	}
	for i := 1; i < len(args); i++ {
		previous := args[i-1]
		if previous == "--" || !strings.HasPrefix(previous, "-") && !strings.HasPrefix(args[i], "-") {
			return args[:i+1], args[i+1:]
		}
	}
	return args, nil
}
