package address

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// option is one name=value of an address.
type option struct {
	name, value string
	// written is the value with its percent-encoding, which shows that a character is meant.
	written string
}

// setting is what an option decides. Each client library has its own name for it.
type setting int

const (
	// settingUnsupported is for options that cannot be honoured, and whose loss would matter.
	settingUnsupported setting = iota
	// settingIgnored is for the pools, retries and timeouts of other libraries, which a Locker chooses itself.
	settingIgnored
	// settingTuning is for options that go-redis reads.
	settingTuning
	// settingEmptyPassword is for auth_empty_password, if the application's go-redis is too old to read it.
	settingEmptyPassword
	settingUser
	settingPassword
	settingDB
	settingFamily
	settingTLS
	settingVerifyChain
	settingVerifyHost
	settingServerName
	settingMinTLSVersion
	settingCAFile
	settingCertFile
	settingKeyFile
	settingMasterName
	settingAddr
	settingSentinelUser
	settingSentinelPassword
	settingNamespace
	settingGuard
	settingVoters
	settingClusterNodeTimeout
	settingSlot
	settingGroups
)

// meaning says what an option decides, and how its value is read.
type meaning struct {
	setting setting
	// values is nil if the option takes any text.
	values *choices
	// goRedisName is the name under which go-redis knows a settingTuning.
	goRedisName string
}

// choices are the values that an option takes.
type choices struct {
	// advice lists the values for an error.
	advice string
	// canonical maps each value, in lower case, to the value of the setting.
	canonical map[string]string
}

// These are the values of settings that are switches.
const (
	on  = "on"
	off = "off"
)

var (
	booleans = &choices{advice: "true or false", canonical: map[string]string{
		"true": on, "1": on, "yes": on, "false": off, "0": off, "no": off,
	}}
	negatedBooleans = &choices{advice: "true or false", canonical: map[string]string{
		"true": off, "1": off, "yes": off, "false": on, "0": on, "no": on, "": on,
	}}
	// A server always sends a certificate, so that "optional" verifies it too.
	certificateRequirements = &choices{advice: "required or none", canonical: map[string]string{
		"required": on, "cert_required": on, "optional": on, "cert_optional": on, "none": off, "cert_none": off,
	}}
	peerVerifications = &choices{advice: "FULL or NONE", canonical: map[string]string{"full": on, "none": off}}
	families          = &choices{advice: "4, 6, or 0 for both", canonical: map[string]string{
		"0": "tcp", "4": "tcp4", "6": "tcp6", "ipv4": "tcp4", "ipv6": "tcp6",
	}}
	tlsVersions = &choices{advice: "Tls12, Tls13 or Tls12|Tls13", canonical: map[string]string{
		"none": "1.2", "tls12": "1.2", "tls12|tls13": "1.2", "tls13|tls12": "1.2", "tls13": "1.3",
	}}
	guards = &choices{advice: "off, witness or best-effort", canonical: map[string]string{
		"off": string(GuardOff), "witness": string(GuardWitness),
		"best-effort": string(GuardBestEffort), "best_effort": string(GuardBestEffort), "besteffort": string(GuardBestEffort),
	}}
	onlyFalse = &choices{advice: "false", canonical: map[string]string{"false": off, "0": off}}
)

// meanings has the options of this library, redis-py, ioredis, Celery, Lettuce and StackExchange.Redis, by their
// names in lower case.
var meanings = map[string]meaning{
	"namespace": {setting: settingNamespace},
	"guard":     {setting: settingGuard, values: guards},
	"groups":    {setting: settingGroups},

	"voters":               {setting: settingVoters},
	"cluster_node_timeout": {setting: settingClusterNodeTimeout},
	"cluster-node-timeout": {setting: settingClusterNodeTimeout},
	"slot":                 {setting: settingSlot},

	"username":        {setting: settingUser},
	"user":            {setting: settingUser},
	"password":        {setting: settingPassword},
	"db":              {setting: settingDB},
	"database":        {setting: settingDB},
	"defaultdatabase": {setting: settingDB},
	"virtual_host":    {setting: settingDB},
	"family":          {setting: settingFamily, values: families},
	"clientname":      {setting: settingTuning, goRedisName: "client_name"},

	"ssl":                        {setting: settingTLS, values: booleans},
	"tls":                        {setting: settingTLS, values: booleans},
	"skip_verify":                {setting: settingVerifyChain, values: negatedBooleans},
	"ssl_cert_reqs":              {setting: settingVerifyChain, values: certificateRequirements},
	"verifypeer":                 {setting: settingVerifyChain, values: peerVerifications},
	"ssl_check_hostname":         {setting: settingVerifyHost, values: booleans},
	"sslhost":                    {setting: settingServerName},
	"sslprotocols":               {setting: settingMinTLSVersion, values: tlsVersions},
	"cacert":                     {setting: settingCAFile},
	"ssl_ca_certs":               {setting: settingCAFile},
	"cert":                       {setting: settingCertFile},
	"ssl_certfile":               {setting: settingCertFile},
	"key":                        {setting: settingKeyFile},
	"ssl_keyfile":                {setting: settingKeyFile},
	"checkcertificaterevocation": {setting: settingIgnored, values: onlyFalse},

	"master_name":       {setting: settingMasterName},
	"sentinelmasterid":  {setting: settingMasterName},
	"servicename":       {setting: settingMasterName},
	"addr":              {setting: settingAddr},
	"sentinel_username": {setting: settingSentinelUser},
	"sentinelusername":  {setting: settingSentinelUser},
	"sentineluser":      {setting: settingSentinelUser},
	"sentinel_password": {setting: settingSentinelPassword},
	"sentinelpassword":  {setting: settingSentinelPassword},
}

// ignoredOptions are the names of the options with settingIgnored that take any value.
var ignoredOptions = strings.Fields(`
	abortconnect allowadmin asynctimeout configchannel configcheckseconds connectretry connecttimeout highintegrity
	keepalive name resolvedns responsetimeout setlib synctimeout tcpkeepalive tiebreaker version writebuffer
	decode_responses encoding health_check_interval max_connections retry_on_timeout socket_connect_timeout
	socket_keepalive socket_timeout timeout
	commandtimeout enableofflinequeue enablereadycheck lazyconnect maxretriesperrequest
	libraryname libraryversion
	max_redirects`)

// newerTuningOptions are the names of options that only newer versions of go-redis read. A Locker does as well
// without them, so with an older version they have settingIgnored.
var newerTuningOptions = strings.Fields(`
	conn_max_lifetime_jitter conn_max_lifetime_reap_interval context_timeout_enabled dialer_retries dialer_retry_timeout
	disable_identity identity_suffix max_concurrent_dials read_buffer_size write_buffer_size
	pipeline_min_idle_conns pipeline_pool_size pipeline_read_buffer_size pipeline_write_buffer_size`)

// unsupportedOptions are the names of the options with settingUnsupported. They are listed so that an error can
// tell them from misspelt ones.
var unsupportedOptions = strings.Fields(`
	channelprefix keyprefix proxy tunnel replica_only route_by_latency route_randomly
	ssl_ca_data ssl_ca_path ssl_ciphers ssl_min_version ssl_password ssl_validate_ocsp`)

// meaning looks the option up, and returns false if it is unknown.
func (o option) meaning() (meaning, bool) {
	name := strings.ToLower(o.name)
	if known, ok := meanings[name]; ok {
		return known, true
	}
	switch {
	case slices.Contains(ignoredOptions, name):
		return meaning{setting: settingIgnored}, true
	case slices.Contains(unsupportedOptions, name):
		return meaning{setting: settingUnsupported}, true
	}
	// go-redis takes an empty value for each option that it knows.
	if _, err := parseTuning(url.Values{name: {""}}); err == nil {
		return meaning{setting: settingTuning, goRedisName: name}, true
	}
	if name == "auth_empty_password" {
		return meaning{setting: settingEmptyPassword, values: booleans}, true
	}
	return meaning{setting: settingIgnored}, slices.Contains(newerTuningOptions, name)
}

func (o option) isPassword() bool {
	decides := meanings[strings.ToLower(o.name)].setting
	return decides == settingPassword || decides == settingSentinelPassword
}

func (o option) isAddr() bool { return meanings[strings.ToLower(o.name)].setting == settingAddr }

func endsWithPassword(options []option) bool {
	return len(options) > 0 && options[len(options)-1].isPassword()
}

// parseTuning lets go-redis read its options. The error may quote a value.
func parseTuning(query url.Values) (*redis.Options, error) {
	return redis.ParseURL("redis://?" + query.Encode())
}

// settings are the options of one address, free of the spelling of any library.
type settings struct {
	// chosen has the option that decides each setting, with its canonical value.
	chosen map[setting]option
	// furtherAddrs has the value of each option addr.
	furtherAddrs []string
	// tuning has the options for go-redis.
	tuning url.Values
}

func (s *settings) value(which setting) string { return s.chosen[which].value }

// firstOf returns the name of an option that decides one of these settings, or "" if there is none.
func (s *settings) firstOf(candidates ...setting) string {
	for _, candidate := range candidates {
		if given, ok := s.chosen[candidate]; ok {
			return given.name
		}
	}
	return ""
}

// readOptions translates options into settings.
func readOptions(options []option) (*settings, error) {
	s := &settings{chosen: map[setting]option{}, tuning: url.Values{}}
	for i, o := range options {
		known, ok := o.meaning()
		if !ok {
			return nil, unknownOptionError(o, options[:i])
		}
		if err := s.add(o, known); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *settings) add(o option, known meaning) error {
	if known.values != nil {
		canonical, ok := known.values.canonical[strings.ToLower(o.value)]
		if !ok {
			return fmt.Errorf("option %s must be %s", o.name, known.values.advice)
		}
		o.value = canonical
	}
	switch known.setting {
	case settingUnsupported:
		return fmt.Errorf("option %s is not supported: remove it, or create the Redis client yourself", o.name)
	case settingIgnored:
		return nil
	case settingTuning:
		s.tuning.Set(known.goRedisName, o.value)
		if _, err := parseTuning(s.tuning); err != nil {
			return fmt.Errorf("option %s has an invalid value: see ParseURL in go-redis for the accepted values", o.name)
		}
		return nil
	case settingAddr:
		s.furtherAddrs = append(s.furtherAddrs, strings.Split(o.value, ",")...)
		s.chosen[known.setting] = o
		return nil
	}
	return s.choose(known.setting, o)
}

// choose lets an option decide a setting, unless an earlier option has decided it differently.
func (s *settings) choose(which setting, o option) error {
	earlier, decided := s.chosen[which]
	repeated := earlier.name == o.name
	switch {
	case !decided, earlier.value == o.value:
	case repeated && (which == settingDB || which == settingVerifyChain):
		// The last value counts, as in go-redis.
	case repeated && (which == settingCAFile || which == settingCertFile || which == settingKeyFile):
		return nil // The first file counts.
	case repeated:
		return fmt.Errorf("option %s has conflicting values: remove one of them", o.name)
	default:
		return fmt.Errorf("options %s and %s conflict: remove one of them", earlier.name, o.name)
	}
	s.chosen[which] = o
	return nil
}

// credentials returns the user name and password that the options give. Each part of preferred wins over its option,
// as in redis-py and ioredis.
func (s *settings) credentials(user, password setting, preferred credentials) credentials {
	return credentials{
		user:     cmp.Or(preferred.user, s.value(user)),
		password: cmp.Or(preferred.password, s.value(password)),
	}
}
