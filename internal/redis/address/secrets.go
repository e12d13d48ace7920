package address

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// This file alone decides where a password may be.
//
// Some parts of an address are shown in errors, logs and the labels of metrics: hosts, the path of a socket, the
// name of a master, the user, the namespace and file names. After a slip in a separator, the password is inside
// one of them. Such an address cannot work, so Parse refuses it, and nothing that gets an Address has to redact.
// The command also prints texts that were never parsed as addresses, and asks [HasPassword] about those.

const (
	// passwordWordPattern matches the word in the name of every option for a password, and its usual variants.
	passwordWordPattern = `(?i:pass(?:word|wd)|pwd)`
	// namedPasswordPattern matches the name of a password with its "=", which may be percent-encoded.
	namedPasswordPattern = passwordWordPattern + `\s*(?:=|%3[dD])`
	// misspeltPasswordPattern matches an option for a password that lacks its "=" or one letter.
	misspeltPasswordPattern = `[?&,]\w*(?i:assword|pssword|pasword|passord|passwrd|passwod|passwor)`
	redisSchemePattern      = `(?i:redis|valkey|unix|tcp|tls)[\w+-]*`
	// redisLoginPattern matches a URL for Redis up to an "@", before which even a lone word may be a password. One
	// character of its "://" may be wrong.
	redisLoginPattern = redisSchemePattern + `(?::` + slipPattern + `/|` + slipPattern + `//)(?s:.*)@`
	// slipPattern matches what may stand in place of a separator: nothing, or a short text such as "&amp;" that is no word.
	slipPattern = `(?:[^\w/][^/]{0,4})?`
	// lostAtSignPattern matches a URL for Redis with a colon before something that is no port.
	lostAtSignPattern = redisSchemePattern + `://[^/?\[]*:\d*[a-zA-Z]`
	// loginPattern matches user:password@ after any scheme. An "@" in a path or query is no sign of a password.
	loginPattern = `://[^/?]*:[^/?]*@`
	// loginAndPortPattern matches user:password@host:port, even if the scheme is lost. Only a usual port of Redis,
	// such as 6379, 6380 or 26379, tells that from the name of a lock such as "user:42@tenant:7".
	loginAndPortPattern = `(?s::.*@` + endpointPattern + `:\d?63\d\d\b)`
)

var (
	anyPassword = regexp.MustCompile(strings.Join([]string{
		namedPasswordPattern, misspeltPasswordPattern, redisLoginPattern, lostAtSignPattern, loginPattern, loginAndPortPattern,
	}, "|"))
	// swallowedPassword matches the name of a password inside another part of an address.
	swallowedPassword = regexp.MustCompile(namedPasswordPattern + `|[?&;,\s]\w*` + passwordWordPattern + `:`)
	// swallowedOption matches a separator and, as its group, the name of an option. JSON writes "&" as \u0026.
	swallowedOption = regexp.MustCompile(`(?:[?&;,\s]|\\u0026)(` + optionNamePattern + `)=`)
	// gluedPassword matches the name of a password option that runs into its value because the "=" is missing.
	gluedPassword = regexp.MustCompile(passwordWordPattern + `.`)
	// addressMark matches what shows that a text is an address or a part of one.
	addressMark = regexp.MustCompile(`://|@`)
)

// HasPassword reports whether a text has the password of an address in it, even of a damaged one. It is false for
// names such as "user:alice@example.com" and "https://example.com/a".
func HasPassword(text string) bool { return anyPassword.MatchString(text) }

// LooksLikeAddress reports whether a text is rather an address, even a damaged one, than the name of a file.
func LooksLikeAddress(text string) bool {
	// A whole command line in quotes, such as "curl https://example.com", is another mistake.
	firstWord, _, _ := strings.Cut(text, " ")
	isPath := strings.Contains(firstWord, "/") && !strings.Contains(firstWord, ":")
	return HasPassword(text) || isConnectionString(text) || !isPath && MayBeFragment(firstWord)
}

// MayBeFragment reports whether a text may be an address or a piece of one. It errs on the side of hiding, and so
// suits texts that were rejected.
func MayBeFragment(text string) bool { return addressMark.MatchString(text) || HasPassword(text) }

// checkShownParts returns an error if a part that may be shown has swallowed a password or another option.
func (d *draft) checkShownParts() error {
	if hasSwallowedOption(d.writtenPath) {
		return errors.New("the URL path contains an option: put ? before the first option and & between options")
	}
	for _, o := range d.options {
		if err := d.checkShownValue(o); err != nil {
			return err
		}
	}
	return nil
}

// checkShownValue is [draft.checkShownParts] for the value of one option.
func (d *draft) checkShownValue(o option) error {
	separator := "&"
	if d.isConnectionString {
		separator = "a comma"
	}
	_, isKnown := o.meaning()
	switch {
	case !isKnown, o.isPassword():
		return nil // The value is never shown.
	case strings.Contains(o.value, "-----BEGIN"):
		return fmt.Errorf("option %s contains PEM data: specify a file path instead", o.name)
	case hasSwallowedOption(o.written):
		return fmt.Errorf("the value of option %s contains another option: separate the options with %s",
			o.name, separator)
	}
	return nil
}

// hasSwallowedOption reports whether a text has the name of a password in it, or a separator and then an option.
// After "?" and "&" any name counts, so that a misspelt one does too.
func hasSwallowedOption(text string) bool {
	for _, match := range swallowedOption.FindAllStringSubmatch(text, -1) {
		_, isKnown := option{name: match[1]}.meaning()
		if isKnown || strings.ContainsAny(match[0], "?&") {
			return true
		}
	}
	return swallowedPassword.MatchString(text)
}

var (
	possibleOptionName = regexp.MustCompile(`^[a-zA-Z$][\w.-]{0,39}$`)
	// wordsOnly matches a name such as colour, no_such_option or noSuchOption. It has no digit and no stray capital,
	// as nearly every generated password has.
	wordsOnly = regexp.MustCompile(`^[a-zA-Z][a-z]+(?:[a-z]|[A-Z_.-][a-z]+)+$`)
)

// unknownOptionError names an unknown option, or gives its position if the name may be a piece of a password.
func unknownOptionError(o option, earlier []option) error {
	const advice = "see docs/reference.md for the supported options"
	followsPassword := endsWithPassword(earlier)
	position := len(earlier) + 1
	switch {
	case isSafeToName(o, followsPassword):
		return fmt.Errorf("unknown option %s: %s", o.name, advice)
	case followsPassword:
		return fmt.Errorf("unknown option at position %d, directly after the password (redacted because it may be "+
			"part of the password; in a URL, encode & as %%26): %s", position, advice)
	}
	return fmt.Errorf("unknown option at position %d (redacted because it may be a password): %s", position, advice)
}

// isSafeToName reports whether an unknown option is unlikely to be a password or a piece of one.
//
// Three signs point to a password. The option directly follows one, which may have an unencoded separator in it.
// The option has no value, like a key in base64 that ends with "=". Its name is not made of words. Ordinary mistakes
// show one sign, as in "password=x&colour=red", "?verbose" and "?tls13=1". So it takes two to hide a name, as in
// "password=tom&jerry" and "password=x&T7k=q".
func isSafeToName(o option, followsPassword bool) bool {
	hasValue := strings.Trim(o.value, "=") != ""
	signs := 0
	for _, isPresent := range []bool{followsPassword, !hasValue, !wordsOnly.MatchString(o.name)} {
		if isPresent {
			signs++
		}
	}
	return signs < 2 && possibleOptionName.MatchString(o.name) && !gluedPassword.MatchString(o.name)
}
