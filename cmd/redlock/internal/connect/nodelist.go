package connect

import (
	"errors"
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

// NodeList holds the URLs from the flag --nodes or from its environment variable.
type NodeList []string

// Decode appends the URLs of one --nodes flag. It is called by kong.
func (l *NodeList) Decode(ctx *kong.DecodeContext) error {
	text, err := cli.PopText(ctx, "URL")
	if err != nil {
		return err
	}
	*l = append(*l, redlock.SplitNodes(text)...)
	return address.CheckListSize(*l)
}

// ValidateNodeList checks the characters in the --nodes flag of the selected subcommand, if the
// subcommand has that flag.
func ValidateNodeList(selected *kong.Context) error {
	return flagValue[NodeList](selected, "nodes").checkCharacters()
}

// checkCharacters looks for a character that would make a URL parse differently than the user intended, and
// returns an error that names it. The library cannot name such a character, because its errors may be logged
// and must reveal nothing of a password. All other mistakes in a URL are left to the library.
func (l NodeList) checkCharacters() error {
	for i, text := range l {
		_, err := address.Parse(text)
		if misplaced, ok := errors.AsType[*address.CharacterError](err); ok {
			return fmt.Errorf("configuration: node %d: invalid URL: %s", i+1, misplaced.Detail)
		}
	}
	return nil
}
