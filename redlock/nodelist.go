package redlock

import (
	"regexp"
	"strings"
	"unicode"
)

// urlStartPattern matches a separator followed by a scheme, which is where the next URL begins. A comma
// alone is not enough, because it may be part of a password: url.UserPassword does not escape
// commas.
var urlStartPattern = regexp.MustCompile(`(^|[\s,;])["'\s\x{feff}]*[a-zA-Z][a-zA-Z0-9+.-]*://`)

// SplitNodes returns the URLs in a text, for [Open]. The redlock command reads REDLOCK_NODES with it:
//
//	locker, err := redlock.Open(redlock.SplitNodes(os.Getenv("REDLOCK_NODES")))
//
// Commas, semicolons, blanks or line ends separate the URLs. Quotes around them and a
// byte-order mark are dropped, and a comma in a password stays. SplitNodes checks nothing:
// Open reports a wrong URL, and also an empty list.
func SplitNodes(text string) []string {
	var urls []string
	begin := 0
	for _, at := range append(urlStartPattern.FindAllStringIndex(text, -1), []int{len(text)}) {
		urls = append(urls, splitAtCommas(text[begin:at[0]])...)
		begin = at[0]
	}
	return urls
}

// splitAtCommas splits text, which has at most one "scheme://", at its commas. Commas before the last "@" may
// belong to a password, and do not split.
func splitAtCommas(text string) (urls []string) {
	at := strings.LastIndex(text, "@") + 1
	for i, node := range strings.Split(text[at:], ",") {
		if i == 0 {
			node = text[:at] + node
		}
		if node = strings.TrimFunc(node, isURLPadding); node != "" {
			urls = append(urls, strings.ReplaceAll(node, `\,`, ","))
		}
	}
	return urls
}

// isURLPadding reports whether a character may stand around a URL without being part of it.
func isURLPadding(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune(",;\"'“”‘’\ufeff\u200b", r)
}
