package address

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/padding"
)

// separatorPattern matches what may stand between two addresses.
const separatorPattern = `(?:^|[\s,;])["'\s\x{feff}]*`

var (
	// urlStart matches a separator followed by a scheme, which is where the next URL begins. A comma alone is
	// not enough, because it may be part of a password: url.UserPassword does not escape commas.
	urlStart = regexp.MustCompile(separatorPattern + `[a-zA-Z][a-zA-Z0-9+.-]*://`)
	// connectionStringStart matches a separator, and as its group the head of a connection string.
	connectionStringStart = regexp.MustCompile(separatorPattern + `(` + connectionStringHeadPattern + `)`)
	// hasOwnPassword matches a connection string that has a password before anything that could begin another.
	hasOwnPassword = regexp.MustCompile(`^[^=]*?(?:,\s*` + optionNamePattern + `\s*=[^,;\s]*\s*)*,\s*(?i:password)\s*=`)
	// passwordOption matches the name of a password in a query or a connection string.
	passwordOption = regexp.MustCompile(`(?i)(?:^|[?&,;\s])(?:sentinel_?)?password\s*=`)
	// passwordNameAtEnd matches a text that ends where a password should begin.
	passwordNameAtEnd = regexp.MustCompile(`(?i)[?&,]\s*\w*password=?\s*$`)
)

// Split returns the addresses in a list. redlock.SplitNodes documents it.
//
// A separator may also be part of a password. So the list is cut where an address clearly begins. Where that is
// in doubt the text stays together, and [Parse] refuses it without showing it.
func Split(list string) []string {
	if len(list) > limits.AddressBytes {
		return []string{list} // CheckListSize and Parse refuse this element without reading it.
	}
	if inner, hasBrackets := cutBrackets(list); hasBrackets {
		if elements, isJSON := splitJSON(inner); isJSON {
			return elements
		}
		list = inner // Python, YAML and Go print lists so, and a shell takes the quotes out of JSON.
	}
	var texts []string
	for _, chunk := range cutAt(list, urlStarts(list)) {
		for _, text := range cutAt(chunk, connectionStringStarts(chunk)) {
			texts = append(texts, splitAtCommas(text)...)
		}
	}
	var addresses []string
	rest := ",;" + list // This makes a leading separator count as a repeated one.
	for _, text := range texts {
		var gap string
		gap, rest, _ = strings.Cut(rest, text)
		addresses = append(addresses, emptyElementsIn(gap)...)
		if !isConnectionString(text) {
			text = strings.ReplaceAll(text, `\,`, ",")
		}
		addresses = append(addresses, text)
	}
	return append(addresses, emptyElementsIn(rest)...)
}

// emptyElementsIn returns an empty element for each repeated separator between two addresses, for [Parse] to report.
// It may be a node whose variable was not set.
func emptyElementsIn(gap string) []string {
	separators := max(1, strings.Count(gap, ","), strings.Count(gap, ";"))
	return make([]string, separators-1)
}

// cutBrackets returns what a list has between square brackets, and false if it is not in brackets.
func cutBrackets(list string) (inner string, found bool) {
	list = strings.TrimFunc(list, isPadding)
	inner, opens := strings.CutPrefix(list, "[")
	inner, closes := strings.CutSuffix(inner, "]")
	// A connection string may begin with an IPv6 address, and end with a password.
	return inner, opens && closes && !isConnectionString(list)
}

// splitJSON reads the elements of a JSON array of strings, given without its brackets. It keeps an empty element,
// for [Parse] to report, since that may be a node whose variable was not set.
func splitJSON(inner string) (addresses []string, isJSON bool) {
	withoutLastComma := strings.TrimSuffix(strings.TrimSpace(inner), ",")
	if err := json.Unmarshal([]byte("["+withoutLastComma+"]"), &addresses); err != nil {
		return nil, false
	}
	for i, text := range addresses {
		addresses[i] = strings.TrimSpace(text)
	}
	return addresses, true
}

// cutAt cuts a text before each of the offsets, which must rise.
func cutAt(text string, offsets []int) (pieces []string) {
	begin := 0
	for _, end := range offsets {
		pieces = append(pieces, text[begin:end])
		begin = end
	}
	return append(pieces, text[begin:])
}

func urlStarts(list string) (offsets []int) {
	for _, match := range urlStart.FindAllStringIndex(list, -1) {
		offsets = append(offsets, match[0])
	}
	return offsets
}

// connectionStringStarts returns the offsets at which a connection string follows another address.
func connectionStringStarts(chunk string) (offsets []int) {
	previous := 0
	falseStarts := 0
	for _, match := range connectionStringStart.FindAllStringSubmatchIndex(chunk, -1) {
		start := match[2]
		if beginsConnectionString(chunk[previous:start], chunk[start:]) {
			offsets = append(offsets, start)
			previous = start
			falseStarts = 0
			continue
		}
		// Each false start reads the text again, which takes minutes for thousands. Each also has an option, so
		// Parse refuses a connection string that is left uncut.
		falseStarts++
		if falseStarts > limits.AddressOptions {
			break
		}
	}
	return offsets
}

// beginsConnectionString reports whether rest, which looks like a connection string, is one. Otherwise it is the
// rest of a password that has begun in before. For example, "cd" is no host in "a:6380,password=ab,cd,ssl=True".
func beginsConnectionString(before, rest string) bool {
	firstEndpoint, _, _ := strings.Cut(rest, ",")
	separator := before[len(strings.TrimRightFunc(before, isPadding)):]
	isPlainWord := !strings.ContainsAny(firstEndpoint, ":.")
	switch {
	case isPlainWord && passwordNameAtEnd.MatchString(before) && !hasOwnPassword.MatchString(rest):
		return false // A line has been wrapped before the password.
	case strings.Contains(separator, "\n"):
		return true
	case isPlainWord:
		return false
	case mayEndInPassword(before):
		head := connectionStringHead.FindString(rest)
		hasOneEndpoint := strings.Count(head, ",") == 1
		return hasOneEndpoint && hasOwnPassword.MatchString(rest)
	}
	return hasOwnPassword.MatchString(rest) || !strings.Contains(rest, "@")
}

// mayEndInPassword reports whether a text has a password as an option, and no known option after that.
func mayEndInPassword(text string) bool {
	betweenPasswords := passwordOption.Split(text, -1)
	afterLast := betweenPasswords[len(betweenPasswords)-1]
	laterFields := strings.Split(strings.ReplaceAll(afterLast, "&", ","), ",")[1:]
	return len(betweenPasswords) > 1 && !slices.ContainsFunc(laterFields, looksLikeOptions)
}

// splitAtCommas splits a text that begins with one address at the commas that cannot be part of it. What follows
// such a comma is no valid address, but an error can then tell its number.
func splitAtCommas(text string) (pieces []string) {
	text = strings.TrimFunc(text, isPadding)
	if isConnectionString(text) {
		return []string{text}
	}
	// Commas before the last "@" may belong to a password.
	firstSplittable := strings.LastIndex(text, "@") + 1
	if parts, _ := cutURL(text); schemes[parts.scheme].topology != Standalone || passwordOption.MatchString(text) {
		firstSplittable = len(text)
	}
	for i, piece := range strings.Split(text[firstSplittable:], ",") {
		if i == 0 {
			piece = text[:firstSplittable] + piece
		}
		if piece = strings.TrimFunc(piece, isPadding); piece != "" {
			pieces = append(pieces, piece)
		}
	}
	return pieces
}

// isPadding reports whether a character may stand around an address without being part of it.
func isPadding(r rune) bool {
	return padding.Is(r) || r == ',' || r == ';'
}
