// Package address parses node addresses, and creates go-redis clients for them. docs/reference.md and
// docs/internals/addresses.md list the formats and options.
//
// [Split] splits a list into individual addresses, and [Parse] parses one in three steps. First, it parses the text as
// a URL (url.go) or a connection string (connectionstring.go). Next, it translates each option from its client
// library's spelling into a setting (options.go). Finally, it checks the settings for conflicts and builds an [Address]
// (resolve.go). [Fleet] converts a list of addresses into the nodes of one group (fleet.go).
//
// Errors must never reveal a password, which can appear anywhere in a malformed address. They therefore never wrap
// errors from net/url or go-redis, which quote their input. They include a host only after it has been validated, and
// no option values except file names and namespaces. secrets.go keeps passwords out of the parts that are shown.
package address

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// Topology says how the master of a node is found.
type Topology int

const (
	// Standalone means that the address names the master itself.
	Standalone Topology = iota
	// Sentinel means that the address names Sentinels, which know the master.
	Sentinel
	// Cluster means that the address names servers of a Redis Cluster, some of whose hash slots are the nodes.
	Cluster
)

// Guard is the value of the option guard, which chooses the restart guard.
type Guard string

const (
	// GuardWitness lets the restart guard use a witness key on one node (R9).
	GuardWitness Guard = "witness"
	// GuardOff switches the restart guard off. All addresses of a list have it, or none.
	GuardOff Guard = "off"
	// GuardBestEffort also switches tokens and the checks of the server off (R20). All addresses of a list have it, or none.
	GuardBestEffort Guard = "best-effort"
)

// Address says how to reach one node, and how to lock there. The address of a cluster stands for several nodes, until
// [Fleet] has made one for each.
type Address struct {
	Topology Topology
	// Namespace is empty if the address names none.
	Namespace string
	// Guard is empty if the address chooses none.
	Guard Guard
	// Groups is the number of fleets over which the names are spread. It is 1 without the option groups.
	Groups int
	// HashSlot is nil unless the node is one hash slot of a cluster.
	HashSlot *driver.HashSlot

	// origin is the scheme and the first endpoint, with which errors name the address.
	origin string
	// endpoints has the host and port of the master, or the path of its socket, or the host and port of each Sentinel
	// or seed.
	endpoints []string
	// network is "tcp", "tcp4", "tcp6" or "unix".
	network string
	// masterName is the name under which the Sentinels know the master.
	masterName string
	db         int
	// voters is the number of a cluster's hash slots in a fleet, or 0 for the default.
	voters int
	// clusterNodeTimeout is 0 unless the address gives it.
	clusterNodeTimeout time.Duration
	// login is for the master.
	login credentials
	// needsStandInPassword says that the address has auth_empty_password=true, which the application's go-redis lacks.
	needsStandInPassword bool
	// sentinelLogin is empty unless the Sentinels have credentials of their own.
	sentinelLogin credentials
	// loginIfAsked is sent only to a server that answers NOAUTH. It is empty if there is nothing to send.
	loginIfAsked credentials
	// tls is nil for a connection without TLS.
	tls *tlsSettings
	// tuning holds the options that only go-redis knows, such as client_name.
	tuning *redis.Options
	// tuningQuery has the same options as tuning, spelled as in a URL.
	tuningQuery url.Values
}

type credentials struct{ user, password string }

// Name returns the name of the node in errors: host and port, or the path of a socket. A master behind
// Sentinel is named by the first Sentinel and its own name, as in "host:26379/mymaster". A hash slot is named
// by the first seed and its number.
func (a *Address) Name() string {
	switch {
	case len(a.endpoints) == 0:
		return ""
	case a.HashSlot != nil:
		return cluster.NodeName(a.endpoints[0], a.HashSlot.Number)
	case a.Topology == Sentinel:
		return a.endpoints[0] + "/" + a.masterName
	}
	return a.endpoints[0]
}

// HasPassword reports whether the address has a password, or a user name that may be one.
func (a *Address) HasPassword() bool {
	return a.login.password != "" || a.loginIfAsked.password != "" || a.sentinelLogin.password != ""
}

// draft is an address that has been taken apart, but whose parts have not been checked against each other.
type draft struct {
	scheme scheme
	// origin is the same as in Address.
	origin string
	// endpoints is empty for a socket.
	endpoints []endpoint
	userInfo  credentials
	path      string
	fragment  string
	// writtenPath is the path and the fragment with their percent-encoding, which shows that a character is meant.
	writtenPath string
	options     []option
	// isConnectionString is false for a URL.
	isConnectionString bool
}

// redisURLStart matches the beginning of a URL for Redis, Valkey or a socket, wherever it stands.
var redisURLStart = regexp.MustCompile(`(redis|valkey|unix|tcp)[a-z+-]*://`)

// commentLine matches a line that begins a comment or a block of Markdown.
var commentLine = regexp.MustCompile("(?m)^\\s*(#|//\\s|```)")

// lonePort matches a port without a host, alone or at the start of a connection string.
var lonePort = regexp.MustCompile(`^\s*:\d+\s*(?:,|$)`)

// Parse reads one address. It opens no file and no connection.
func Parse(text string) (*Address, error) {
	if err := limits.CheckLength("the address", text, limits.AddressBytes); err != nil {
		return nil, err
	}
	if commentLine.MatchString(text) {
		return nil, errors.New("the node list must not contain comments or code fences: remove those lines")
	}
	text = strings.Clone(text) // The Address keeps parts of it, and the application may reuse its memory.
	a, err := parseAsWritten(text)
	// A comment can also yield a valid address with a wrong socket path, master name or file name.
	if before, hasComment := cutComment(text); hasComment && (err != nil || !endsInFreeText(before)) {
		return nil, errComment
	}
	return a, err
}

// parseAsWritten reads a text in which every character belongs to the address.
func parseAsWritten(text string) (*Address, error) {
	d, err := takeApart(text)
	if err != nil {
		return nil, err
	}
	d.origin = excerpt.Host(d.origin)
	a, err := d.resolve()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.origin, err)
	}
	return a, nil
}

// takeApart reads a text as a URL or a connection string.
func takeApart(text string) (*draft, error) {
	switch {
	case strings.TrimSpace(text) == "":
		return nil, syntaxError("address is empty (check for an unset variable or an extra comma)")
	case len(redisURLStart.FindAllString(text, 2)) > 1:
		return nil, syntaxError("multiple URLs in a single list element (separate them with SplitNodes)")
	case lonePort.MatchString(text):
		return nil, errEmptyHost
	case isConnectionString(text):
		return parseConnectionString(text)
	}
	return parseURL(text)
}

// ParseList reads the addresses of all nodes of a fleet, and tries their TLS files. It returns all faults that
// it finds, and then no addresses. The addresses that it returns agree on the namespace, on the groups, and
// on whether the restart guard is off.
func ParseList(texts []string) (addresses []*Address, faults []error) {
	if err := CheckListSize(texts); err != nil {
		return nil, []error{err}
	}
	addresses, faults = parseEach(texts)
	if faults != nil {
		return nil, faults
	}
	for i, a := range addresses {
		if first := addresses[0]; a.Namespace != first.Namespace {
			faults = append(faults, fmt.Errorf(
				"node %d has %s, but node 1 has %s: use the same ?namespace= in every URL",
				i+1, a.describeNamespace(), first.describeNamespace()))
		}
	}
	if err := checkGuards(addresses); err != nil {
		faults = append(faults, err)
	}
	if err := checkGroups(addresses); err != nil {
		faults = append(faults, err)
	}
	if faults != nil {
		return nil, faults
	}
	return addresses, nil
}

// parseEach is the part of [ParseList] that does not compare the addresses with each other.
func parseEach(texts []string) (addresses []*Address, faults []error) {
	hosts := 0
	isChecked := make(map[tlsSettings]bool) // Nodes usually share their files, and a bundle of authorities is slow to read.
	for i, text := range texts {
		a, err := Parse(text)
		if err == nil {
			hosts += len(a.endpoints)
		}
		if err == nil && a.tls != nil && !isChecked[*a.tls] {
			err = a.checkTLSFiles()
			isChecked[*a.tls] = err == nil
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
		}
		addresses = append(addresses, a)
	}
	if err := checkHostCount(hosts); err != nil {
		faults = append(faults, err)
	}
	return addresses, faults
}

// checkGuards returns an error if some addresses switch the restart guard off, and others do not, or in another way.
func checkGuards(addresses []*Address) error {
	for _, guard := range []Guard{GuardBestEffort, GuardOff} {
		with := slices.IndexFunc(addresses, func(a *Address) bool { return a.Guard == guard })
		without := slices.IndexFunc(addresses, func(a *Address) bool { return a.Guard != guard })
		if with >= 0 && without >= 0 {
			return fmt.Errorf("node %d has guard=%s, but node %d does not: set ?guard=%[2]s in all URLs or in none",
				with+1, guard, without+1)
		}
	}
	return nil
}

func (a *Address) describeNamespace() string {
	if a.Namespace == "" {
		return "no namespace"
	}
	return "namespace " + excerpt.Quote(a.Namespace)
}

// syntaxError adds the usual form of an address to the reason why a text is none.
func syntaxError(why string) error {
	return errors.New(why + ": use redis://user:password@host:6379/0, rediss:// for TLS, or unix:///path, " +
		"with the password percent-encoded")
}
