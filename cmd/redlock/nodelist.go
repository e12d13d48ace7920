package main

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/redlock"
)

// nodeList is the value of --nodes and its variable.
type nodeList []string

// Decode is called by kong for each --nodes.
func (l *nodeList) Decode(ctx *kong.DecodeContext) error {
	text, err := popText(ctx, "URL")
	if err != nil {
		return err
	}
	*l = append(*l, redlock.SplitNodes(text)...)
	return nil
}

// checkNodes looks at the list of the command that was chosen.
func checkNodes(command *kong.Context) error {
	for _, flag := range command.Flags() {
		if l, ok := flag.Target.Interface().(nodeList); ok {
			return l.check()
		}
	}
	return nil
}

// check names the character that makes something else of a URL than was meant. The library
// knows all other faults, but its errors may be logged, and show nothing of a password.
func (l nodeList) check() error {
	for i, node := range l {
		_, rest, _ := strings.Cut(node, "://")
		at := strings.LastIndex(rest, "@") + 1
		for j, r := range rest[:at] {
			_, err := url.PathUnescape(rest[j:min(j+3, at)])
			if r == '%' && err != nil || r != '%' && !inPassword(r) {
				return fmt.Errorf("configuration: node %d: not a URL: there is a %q in its user name or password, write %s", i+1, r, url.PathEscape(string(r)))
			}
		}
		host := rest[at:]
		if path := strings.IndexAny(host, "/?#"); path >= 0 {
			host = host[:path]
		}
		for _, r := range host {
			if redlock.SplitNodes(string(r)) == nil || !unicode.IsPrint(r) { // a separator or a quote, or invisible
				return fmt.Errorf("configuration: node %d: not a URL: there is a %q (%U) in its host", i+1, r, r)
			}
		}
	}
	return nil
}

// inPassword says whether a URL may have the character there as it is.
func inPassword(r rune) bool {
	return r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("-._:~!$&'()*+,;=@", r)
}
