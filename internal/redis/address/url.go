package address

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode"
)

// scheme is what the scheme of a URL says about a node.
type scheme struct {
	topology Topology
	tls      bool
	socket   bool
}

// schemes has the schemes of Redis, and their aliases in other client libraries.
var schemes = map[string]scheme{
	"redis":  {},
	"valkey": {},
	"tcp":    {},

	"rediss":    {tls: true},
	"valkeys":   {tls: true},
	"tls":       {tls: true},
	"redis+ssl": {tls: true},
	"redis+tls": {tls: true},

	"unix":          {socket: true},
	"redis+socket":  {socket: true},
	"redis-socket":  {socket: true},
	"redis+unix":    {socket: true},
	"valkey+socket": {socket: true},

	"redis+sentinel":   {topology: Sentinel},
	"redis-sentinel":   {topology: Sentinel},
	"valkey+sentinel":  {topology: Sentinel},
	"rediss+sentinel":  {topology: Sentinel, tls: true},
	"rediss-sentinel":  {topology: Sentinel, tls: true},
	"valkeys+sentinel": {topology: Sentinel, tls: true},

	"redis+cluster":   {topology: Cluster},
	"redis-cluster":   {topology: Cluster},
	"valkey+cluster":  {topology: Cluster},
	"rediss+cluster":  {topology: Cluster, tls: true},
	"rediss-cluster":  {topology: Cluster, tls: true},
	"valkeys+cluster": {topology: Cluster, tls: true},
}

// CharacterError is the error for a character that a URL cannot have where it stands. Its text does not name
// the character, which may be part of a password, because the errors of the library may be logged.
type CharacterError struct {
	// Detail names the character, for a person who has just typed the URL.
	Detail string
}

func (*CharacterError) Error() string { return syntaxError("invalid URL").Error() }

// urlText is a URL that has been cut around its hosts, which net/url cannot read if there are several.
type urlText struct {
	// scheme is in lower case.
	scheme string
	// userInfo includes its "@". It is all that comes before the last "@" of the URL, even if that is in the
	// path or query. A "/", "?" or "#" in a password that is not percent-encoded would otherwise end the host,
	// and the pieces of the password would be taken for host, path and options.
	userInfo string
	hosts    string
	// tail is the path, the query and the fragment.
	tail string
}

// cutURL cuts a URL into its parts. It returns false if the text has no scheme followed by a path or by hosts.
func cutURL(text string) (urlText, bool) {
	name, rest, found := strings.Cut(text, ":")
	parts := urlText{scheme: strings.ToLower(name)}
	rest, hasHosts := strings.CutPrefix(rest, "//")
	if !hasHosts {
		parts.tail = rest // As in unix:/path.
		return parts, found && endOfHosts(rest) == 0 && !strings.Contains(rest, "@")
	}
	hostsStart := strings.LastIndex(rest, "@") + 1
	hostsEnd := hostsStart + endOfHosts(rest[hostsStart:])
	parts.userInfo = rest[:hostsStart]
	parts.hosts = rest[hostsStart:hostsEnd]
	parts.tail = rest[hostsEnd:]
	return parts, true
}

func endOfHosts(text string) int {
	if end := strings.IndexAny(text, "/?#"); end >= 0 {
		return end
	}
	return len(text)
}

// parseURL takes a URL apart.
func parseURL(text string) (*draft, error) {
	parts, ok := cutURL(text)
	if !ok {
		return nil, syntaxError("invalid URL")
	}
	if connectionStringPassword.MatchString(text) {
		// The password would be read as a part of the host, of the path or of an option, and errors show those.
		return nil, syntaxError("the address mixes a URL and a connection string (put each node on a separate line)")
	}
	if err := checkUserInfo(parts.userInfo); err != nil {
		return nil, err
	}
	known, ok := schemes[parts.scheme]
	if !ok {
		// The scheme is not shown, because it may be a piece of a password that Split took for a URL.
		return nil, syntaxError("unknown scheme")
	}
	hosts := []string{parts.hosts}
	if known.topology != Standalone {
		hosts = strings.Split(parts.hosts, ",")
	}
	endpoints, err := parseEndpoints(hosts)
	needsNoHost := known.socket && errors.Is(err, errEmptyHost)
	if err != nil && !needsNoHost {
		return nil, err
	}
	u, err := url.Parse(parts.scheme + "://" + parts.userInfo + parts.tail)
	if err != nil {
		return nil, syntaxError("invalid URL")
	}
	d := &draft{scheme: known, origin: parts.scheme + "://" + hosts[0], path: u.Path, fragment: u.Fragment}
	pathAndQuery, fragment, _ := strings.Cut(parts.tail, "#")
	path, _, _ := strings.Cut(pathAndQuery, "?")
	d.writtenPath = path + "#" + fragment
	if !known.socket {
		d.endpoints = endpoints
	}
	d.userInfo.user = u.User.Username()
	d.userInfo.password, _ = u.User.Password()
	d.options, err = parseQuery(u.RawQuery)
	if err != nil {
		return nil, err
	}
	if strings.Contains(parts.tail, "#") && endsWithPassword(d.options) {
		return nil, errors.New("unexpected # after the password: if it starts a comment, remove the comment; " +
			"if it is part of the password, encode it as %23")
	}
	return d, nil
}

// parseQuery returns the options of a query in their order, which url.ParseQuery would lose.
func parseQuery(query string) ([]option, error) {
	var options []option
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		encodedName, encodedValue, _ := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(encodedName)
		value, valueErr := url.QueryUnescape(encodedValue)
		if nameErr != nil || valueErr != nil {
			return nil, syntaxError("a query parameter is not percent-encoded")
		}
		options = append(options, option{name: name, value: value, written: strings.ReplaceAll(encodedValue, "+", " ")})
	}
	return options, nil
}

// checkUserInfo rejects a character in a user name or password that must be percent-encoded.
func checkUserInfo(userInfo string) error {
	if _, query, _ := strings.Cut(userInfo, "?"); looksLikeOptions(query) {
		return syntaxError("unexpected @ in the query string (encode it as %40 in option values)")
	}
	for i, r := range userInfo {
		valid := allowedInUserInfo(r)
		if r == '%' {
			_, err := url.PathUnescape(userInfo[i:min(i+3, len(userInfo))])
			valid = err == nil
		}
		if !valid {
			detail := fmt.Sprintf("invalid character %q in the username or password (encode it as %s)",
				r, url.PathEscape(string(r)))
			return &CharacterError{Detail: detail}
		}
	}
	return nil
}

// looksLikeOptions reports whether a text begins with the name of a known option.
func looksLikeOptions(query string) bool {
	name, _, found := strings.Cut(query, "=")
	_, known := option{name: strings.TrimSpace(name)}.meaning()
	return found && known
}

// allowedInUserInfo reports whether a user name or password in a URL may contain r without encoding.
func allowedInUserInfo(r rune) bool {
	alphanumeric := r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
	return alphanumeric || strings.ContainsRune("-._:~!$&'()*+,;=@", r)
}
