package main

import (
	"reflect"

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
