package address

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"unicode"
)

const (
	defaultPort         = "6379"
	defaultSentinelPort = "26379"
	// azureTLSPort is also the default port of a connection string with ssl=true.
	azureTLSPort = "6380"
)

// errEmptyHost refuses what go-redis takes for localhost, where each machine would lock on its own server.
var errEmptyHost = syntaxError("the host is empty (check for an unset variable, or write localhost if you mean this machine)")

// endpoint is a host and a port. The port is empty if the address leaves it out.
type endpoint struct{ host, port string }

// withDefaultPort returns the endpoint in the form that a dialer takes.
func (e endpoint) withDefaultPort(port string) string {
	return net.JoinHostPort(e.host, cmp.Or(e.port, port))
}

// parseEndpoints reads texts of the form host:port.
func parseEndpoints(texts []string) ([]endpoint, error) {
	if err := checkHostCount(len(texts)); err != nil {
		return nil, err
	}
	var endpoints []endpoint
	for _, text := range texts {
		if err := checkHost(text); err != nil {
			return nil, err
		}
		u, err := url.Parse("//" + text)
		if err != nil {
			return nil, syntaxError("invalid URL")
		}
		if _, err := netip.ParseAddr(u.Hostname()); err != nil && strings.Contains(u.Hostname(), ":") {
			// net/url takes "user:password:host" for one host, which would be dialled and shown.
			return nil, syntaxError("too many colons in the host, or missing @ after the password")
		}
		if u.Hostname() == "" {
			return nil, errEmptyHost
		}
		if strings.HasSuffix(u.Host, ":") {
			return nil, syntaxError("the port is empty (check for an unset variable, or remove the colon)")
		}
		endpoints = append(endpoints, endpoint{host: u.Hostname(), port: u.Port()})
	}
	return endpoints, nil
}

// checkHost rejects separators, quotes and invisible characters in a host. net/url accepts some of them, so that
// "redis://host,password=…" would be dialled, and shown in the error.
func checkHost(host string) error {
	for _, r := range host {
		if isPadding(r) || strings.ContainsRune("=&@/?#", r) || !unicode.IsPrint(r) {
			return &CharacterError{Detail: fmt.Sprintf("invalid character %q (%U) in the host", r, r)}
		}
	}
	return nil
}
