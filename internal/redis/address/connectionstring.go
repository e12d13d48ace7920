package address

import (
	"errors"
	"regexp"
	"strings"
)

// A connection string is the form of StackExchange.Redis, which Azure prints:
//
//	host:6380,password=…,ssl=True,abortConnect=False
//
// Nothing in it is encoded, so a password can have any character except a comma.

const (
	endpointPattern   = `(?:\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::\d+)?`
	optionNamePattern = `[a-zA-Z$]\w*`
	// connectionStringHeadPattern matches the endpoints and the name of the first option. An endpoint without
	// an option is no address: it could be a piece of a password, and would be dialled and shown.
	connectionStringHeadPattern = endpointPattern + `(?:,` + endpointPattern + `)*[ \t]*,\s*` + optionNamePattern + `[ \t]*=`
)

var (
	connectionStringHead = regexp.MustCompile(`^` + connectionStringHeadPattern)
	// connectionStringPassword matches the name of a password that follows a separator.
	connectionStringPassword = regexp.MustCompile(`(?i)[,;\s]\w*password\s*=`)
	// endpointAtEnd matches the end of a value that has swallowed the endpoint of the next address, whose host may be empty.
	endpointAtEnd = regexp.MustCompile(`[\s;](?:` + endpointPattern + `)?:\d+$`)
	// azureHost matches the host names of Azure Cache for Redis and Azure Managed Redis.
	azureHost = regexp.MustCompile(`(?i)\.(redis\.cache\.(windows\.net|chinacloudapi\.cn|usgovcloudapi\.net)|` +
		`redis\.azure\.net|redisenterprise\.cache\.azure\.net)$`)
)

func isConnectionString(text string) bool { return connectionStringHead.MatchString(text) }

// parseConnectionString takes a connection string apart.
func parseConnectionString(text string) (*draft, error) {
	d := &draft{isConnectionString: true}
	var hosts []string
	for field := range strings.SplitSeq(text, ",") {
		field = strings.TrimSpace(field)
		name, value, isOption := strings.Cut(field, "=")
		value = strings.TrimSpace(value)
		o := option{name: strings.TrimSpace(name), value: value, written: value}
		switch {
		case field == "":
		case isOption && !hasSwallowedNextAddress(o):
			d.options = append(d.options, o)
		case d.options == nil && !isOption:
			hosts = append(hosts, field)
		default:
			return nil, errors.New("a connection string must be host:port followed by comma-separated name=value " +
				"pairs: put each node on a separate line; if the password contains a comma, use a URL")
		}
	}
	var err error
	d.endpoints, err = parseEndpoints(hosts)
	if err != nil {
		return nil, err
	}
	d.origin = hosts[0]
	return d, nil
}

// hasSwallowedNextAddress reports whether the value of an option runs into another address of a list. That node would
// be lost, and pieces of its password would be read as options.
func hasSwallowedNextAddress(o option) bool {
	hasSeparator := strings.Contains(o.value, "\n") || strings.Contains(o.value, ";") && !o.isPassword()
	return hasSeparator || strings.Contains(o.value, "://") || endpointAtEnd.MatchString(o.value)
}

// isAzureTLSEndpoint reports whether StackExchange.Redis uses TLS for an endpoint even without ssl=true.
func isAzureTLSEndpoint(e endpoint) bool {
	const managedRedisPort = "10000"
	return azureHost.MatchString(e.host) && (e.port == azureTLSPort || e.port == managedRedisPort)
}
