package address

import (
	"errors"
	"regexp"
	"strings"
	"unicode"
)

// errComment is the same for every address, so it reveals nothing if the # belongs to a password after all.
var errComment = errors.New("the address is followed by a # comment: remove the comment " +
	"(if the # is part of a password or another value, use a URL and encode a space as %20 and # as %23)")

// lastComment matches a text with a # after whitespace. Its groups are the texts before and after the last such #,
// because an earlier one may be inside a password.
var lastComment = regexp.MustCompile(`(?s)^(.*)[\s\p{Zs}]#(.*)$`)

// cutComment returns the part of a text before its comment. It returns false if there is no comment, or if the # is
// more likely a part of a password.
func cutComment(text string) (before string, found bool) {
	if !strings.Contains(text, "#") {
		return "", false // The regular expression would double the time that Parse takes for a long address.
	}
	match := lastComment.FindStringSubmatch(text)
	if match == nil {
		return "", false
	}
	before = strings.TrimRightFunc(match[1], isPadding)
	after := match[2]
	startsWithSpace := after == "" || after != strings.TrimLeftFunc(after, unicode.IsSpace)
	switch {
	case mayEndInPassword(before):
		// The # may be inside the password, especially if an option seems to follow it.
		return before, startsWithSpace && !strings.Contains(after, "=")
	case strings.Contains(after, "@"):
		// The @ either ends a password, or belongs to an email address in the comment.
		_, err := takeApart(before)
		return before, startsWithSpace && err == nil
	}
	return before, true
}

// endsInFreeText reports whether the last option of an address is a password or is ignored. Any text is valid there,
// including one that looks like a comment.
func endsInFreeText(text string) bool {
	d, err := takeApart(text)
	if err != nil || len(d.options) == 0 {
		return false
	}
	last := d.options[len(d.options)-1]
	known, _ := last.meaning()
	return last.isPassword() || known.setting == settingIgnored
}
