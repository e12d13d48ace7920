package address

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/internal/padding"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
)

const sentinelForm = "redis+sentinel://host:26379/NAME/0?addr=other:26379"

// resolve checks the parts of an address against each other, and combines them.
func (d *draft) resolve() (*Address, error) {
	if err := d.checkOptionCount(); err != nil {
		return nil, err
	}
	if err := d.checkShownParts(); err != nil {
		return nil, err
	}
	s, err := readOptions(d.options)
	if err != nil {
		return nil, err
	}
	a := &Address{Topology: d.scheme.topology, Guard: Guard(s.value(settingGuard)), origin: d.origin}
	if s.firstOf(settingMasterName) != "" && a.Topology == Standalone {
		a.Topology = Sentinel
	}
	a.tuning, _ = parseTuning(s.tuning) // readOptions has checked these options.
	a.tuningQuery = s.tuning
	d.resolveCredentials(a, s)
	steps := []func(*Address, *settings) error{
		d.resolveNamespace, d.resolveTLS, d.resolveEndpoints, d.resolvePath, d.resolveGroups, d.resolveCluster,
	}
	for _, step := range steps {
		if err := step(a, s); err != nil {
			return nil, err
		}
	}
	if err := a.checkBestEffort(); err != nil {
		return nil, err
	}
	return a, nil
}

// resolveNamespace reads the option namespace. It refuses padding instead of dropping it, because other clients may
// use the padded namespace, and would no longer be excluded.
func (d *draft) resolveNamespace(a *Address, s *settings) error {
	namespace, isGiven := s.chosen[settingNamespace]
	if isGiven && namespace.value == "" {
		return errors.New("option namespace is empty: set a value, such as shop:, or remove the option")
	}
	if slip := padding.Describe(namespace.written); slip != "" {
		return fmt.Errorf("the namespace %s, so its locks would not be mutually exclusive with other clients' locks: "+
			"remove the extra characters or, if all clients use this exact namespace, percent-encode it in a URL "+
			"(%%20 for a space, %%2B for a plus sign)", slip)
	}
	a.Namespace = namespace.value
	return nil
}

// resolveCredentials decides who gets which user name and password.
func (d *draft) resolveCredentials(a *Address, s *settings) {
	forMaster := d.userInfo
	var forSentinels credentials
	if a.Topology == Sentinel && d.scheme.topology != Sentinel {
		// This is the form of redis.ParseFailoverURL, redis://user:password@sentinel?master_name=NAME.
		forMaster, forSentinels = forSentinels, forMaster
	}
	a.login = s.credentials(settingUser, settingPassword, forMaster)
	a.sentinelLogin = s.credentials(settingSentinelUser, settingSentinelPassword, forSentinels)
	a.needsStandInPassword = s.value(settingEmptyPassword) == on && a.login.user != "" && a.login.password == ""
	sendsEmptyPassword := a.needsStandInPassword || neweroptions.AuthEmptyPassword(a.tuning)
	switch {
	case a.login.password == "" && forMaster.user != "" && !sendsEmptyPassword:
		// In redis://secret@host some libraries see a user name, and others a password.
		a.loginIfAsked = credentials{password: forMaster.user}
	case a.Topology == Sentinel && a.sentinelLogin.password == "":
		a.loginIfAsked = a.login
	}
}

// resolveEndpoints decides where to connect. It needs the result of resolveTLS.
func (d *draft) resolveEndpoints(a *Address, s *settings) error {
	a.network = cmp.Or(s.value(settingFamily), "tcp")
	sentinelOption := s.firstOf(settingSentinelUser, settingSentinelPassword, settingMasterName)
	switch {
	case a.Topology == Sentinel && !d.scheme.socket:
		return d.resolveSeveralEndpoints(a, s, "a Sentinel", defaultSentinelPort)
	case sentinelOption != "":
		return fmt.Errorf("option %s requires a Sentinel deployment: use %s", sentinelOption, sentinelForm)
	case a.Topology == Cluster:
		return d.resolveSeveralEndpoints(a, s, "a cluster member", defaultPort)
	case s.firstOf(settingAddr) != "":
		return fmt.Errorf("option addr requires a Sentinel deployment or a cluster: use %s or %s",
			sentinelForm, clusterForm)
	case d.scheme.socket:
		a.network = "unix"
		a.endpoints = []string{d.path}
	case len(d.endpoints) > 1:
		return errors.New("the connection string lists multiple hosts, but a node is a single master: " +
			"use a separate connection string for each master; for a cluster, use " + clusterForm)
	case d.isConnectionString && a.tls != nil:
		a.endpoints = []string{d.endpoints[0].withDefaultPort(azureTLSPort)}
	default:
		a.endpoints = []string{d.endpoints[0].withDefaultPort(defaultPort)}
	}
	return nil
}

// resolveSeveralEndpoints joins the hosts of a URL with those of the option addr. kind says in an error what they are.
func (d *draft) resolveSeveralEndpoints(a *Address, s *settings, kind, port string) error {
	if err := checkHostCount(len(d.endpoints) + len(s.furtherAddrs)); err != nil {
		return err
	}
	further, err := parseEndpoints(s.furtherAddrs)
	if err != nil {
		return errors.New("option addr must be the host:port of " + kind)
	}
	for _, server := range slices.Concat(d.endpoints, further) {
		a.endpoints = append(a.endpoints, server.withDefaultPort(port))
	}
	return nil
}

// resolvePath reads the name of the master and the number of the database, from the path and from the options.
func (d *draft) resolvePath(a *Address, s *settings) error {
	segments := strings.FieldsFunc(d.path, func(r rune) bool { return r == '/' })
	switch {
	case d.scheme.socket && strings.TrimSpace(d.path) == "":
		return syntaxError("missing socket path")
	case d.scheme.socket:
		segments = nil
	case a.Topology == Sentinel:
		a.masterName = cmp.Or(s.value(settingMasterName), d.fragment) // Lettuce writes the name after a "#".
		if a.masterName == "" && len(segments) > 0 {
			a.masterName = segments[0]
			segments = segments[1:]
		}
		if a.masterName == "" {
			return errors.New("missing master name: use " + sentinelForm)
		}
	}
	inPath, ok := parseDB(strings.Join(segments, "/"), 0)
	if !ok && a.Topology == Sentinel {
		return errors.New("the path must be a master name followed by an optional database number: use " + sentinelForm)
	}
	if !ok {
		return syntaxError("the path is not a database number")
	}
	a.db, ok = parseDB(s.value(settingDB), inPath)
	// An empty value usually comes from an unset variable, and would select another database than other clients use.
	if given, isGiven := s.chosen[settingDB]; !ok || isGiven && given.value == "" {
		return syntaxError("option " + given.name + " is not a database number")
	}
	return nil
}

// parseDB reads the number of a database. For an empty text it returns fallback.
func parseDB(text string, fallback int) (db int, ok bool) {
	if text == "" {
		return fallback, true
	}
	db, err := strconv.Atoi(text)
	return db, err == nil && db >= 0
}
