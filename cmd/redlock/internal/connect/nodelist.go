package connect

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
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
	return nil
}

// ValidateNodeList checks the characters in the --nodes flag of the selected subcommand, if the
// subcommand has that flag.
func ValidateNodeList(selected *kong.Context) error {
	for _, flag := range selected.Flags() {
		if list, ok := flag.Target.Interface().(NodeList); ok {
			return list.checkCharacters()
		}
	}
	return nil
}

// checkCharacters looks for a character that would make a URL parse differently than the user intended, and
// returns an error that names it. The library cannot name such a character, because its errors may be logged
// and must reveal nothing of a password. All other mistakes in a URL are left to the library.
func (l NodeList) checkCharacters() error {
	for i, nodeURL := range l {
		_, afterScheme, _ := strings.Cut(nodeURL, "://")
		hostStart := strings.LastIndex(afterScheme, "@") + 1
		err := checkUserInfo(afterScheme[:hostStart])
		if err == nil {
			err = checkHost(afterScheme[hostStart:])
		}
		if err != nil {
			return fmt.Errorf("configuration: node %d: not a URL: %w", i+1, err)
		}
	}
	return nil
}

// checkUserInfo rejects a character in a user name or password that must be percent-encoded.
func checkUserInfo(userInfo string) error {
	for i, r := range userInfo {
		valid := allowedInUserInfo(r)
		if r == '%' {
			_, err := url.PathUnescape(userInfo[i:min(i+3, len(userInfo))])
			valid = err == nil
		}
		if !valid {
			return fmt.Errorf("there is a %q in its user name or password, write %s", r, url.PathEscape(string(r)))
		}
	}
	return nil
}

// allowedInUserInfo reports whether a user name or password in a URL may contain r without encoding.
func allowedInUserInfo(r rune) bool {
	alphanumeric := r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
	return alphanumeric || strings.ContainsRune("-._:~!$&'()*+,;=@", r)
}

// checkHost rejects separators, quotes and invisible characters in the host of a URL.
// Its argument is the rest of the URL, from the host on.
func checkHost(hostAndPath string) error {
	host := hostAndPath
	if end := strings.IndexAny(hostAndPath, "/?#"); end >= 0 {
		host = hostAndPath[:end]
	}
	for _, r := range host {
		isSeparatorOrQuote := redlock.SplitNodes(string(r)) == nil
		if isSeparatorOrQuote || !unicode.IsPrint(r) {
			return fmt.Errorf("there is a %q (%U) in its host", r, r)
		}
	}
	return nil
}
