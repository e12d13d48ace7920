package address

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
	"github.com/quorumlock/redlock/internal/test/require"
)

// describe lists the endpoints and all non-default settings of an address.
func describe(a *Address) string {
	words := []string{strings.Join(a.endpoints, "+")}
	add := func(given bool, format string, args ...any) {
		if given {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(a.network != "tcp", "%s", a.network)
	add(a.Topology == Sentinel, "master=%s", a.masterName)
	add(a.Topology == Cluster, "cluster")
	add(a.voters != 0, "voters=%d", a.voters)
	add(a.clusterNodeTimeout != 0, "timeout=%v", a.clusterNodeTimeout)
	add(a.HashSlot != nil, "%s", a.Name())
	add(a.Groups != 1, "groups=%d", a.Groups)
	add(a.db != 0, "db=%d", a.db)
	add(a.login != credentials{}, "login=%v", a.login)
	add(a.sentinelLogin != credentials{}, "sentinels=%v", a.sentinelLogin)
	add(a.loginIfAsked != credentials{}, "asked=%v", a.loginIfAsked)
	add(a.Namespace != "", "namespace=%s", a.Namespace)
	add(a.Guard != "", "guard=%s", a.Guard)
	add(a.tuning.ClientName != "", "client=%s", a.tuning.ClientName)
	if t := a.tls; t != nil {
		add(true, "tls")
		add(t.minVersion == tls.VersionTLS13, "1.3")
		add(t.skipChain, "unverified")
		add(t.skipHost, "anyhost")
		add(t.serverName != "", "as=%s", t.serverName)
		add(t.caFile != "", "ca=%s", t.caFile)
		add(t.certFile != "", "pair=%s,%s", t.certFile, t.keyFile)
	}
	return strings.Join(words, " ")
}

// validAddresses maps an address to its expected endpoints, joined by "+", and its non-default settings. Credentials
// are shown as {user password}: "login" is for the server, "sentinels" is for the Sentinels, and "asked" is sent only
// if authentication is demanded. "as" is the TLS server name, and "pair" is the client certificate and key.
var validAddresses = map[string]string{
	"valkey://h":                          "h:6379",
	"VALKEYS://u:p@h:1/2":                 "h:1 db=2 login={u p} tls",
	"unix:///a,db%3D1/s":                  "/a,db=1/s unix",
	"redis://::1:1":                       "[::1]:1",
	"tcp://10.0.0.1:1":                    "10.0.0.1:1",
	"redis+socket:///s?virtual_host=3":    "/s unix db=3",
	"redis-socket://:p@/s?database=3":     "/s unix db=3 login={ p}",
	"redis://h?password=a%2Bb+c;d,e":      "h:6379 login={ a+b c;d,e}",
	"redis://u@h?password=p":              "h:6379 login={u p}",
	"redis://u:p@h?username=v&password=q": "h:6379 login={u p}",
	"redis://h?username=u":                "h:6379 login={u }",
	"redis://secret@h/1":                  "h:6379 db=1 login={secret } asked={ secret}",
	"redis://h?auth_empty_password=false": "h:6379",
	"redis://h?ssl=True":                  "h:6379 tls",
	"redis://h?ssl=false":                 "h:6379",
	"redis://h?family=6":                  "h:6379 tcp6",
	"redis://h?family=0":                  "h:6379",

	"redis://h?ssl_cert_reqs=none&ssl=true":                    "h:6379 tls unverified",
	"rediss://h?ssl_cert_reqs=CERT_NONE&skip_verify=true":      "h:6379 tls unverified",
	"rediss://h?ssl_cert_reqs=optional":                        "h:6379 tls",
	"rediss://h?verifyPeer=NONE&clientName=c&timeout=5s":       "h:6379 client=c tls unverified",
	"rediss://h?ssl_check_hostname=False&ssl_ca_certs=/a":      "h:6379 tls anyhost ca=/a",
	"rediss://h?ssl_certfile=/c&ssl_keyfile=/k":                "h:6379 tls pair=/c,/k",
	"rediss://h?cacert=/a&cacert=/b":                           "h:6379 tls ca=/a",
	"redis://h?namespace=shop:&guard=witness&socket_timeout=1": "h:6379 namespace=shop: guard=witness",

	"rediss://h?cert=/c&key=/k&cert=/d&key=/l": "h:6379 tls pair=/c,/k",
	"redis://h?namespace=a&namespace=a":        "h:6379 namespace=a",
	"redis://h?auth_empty_password=true":       "h:6379",
	"redis://u:p@h?auth_empty_password=true":   "h:6379 login={u p}",
	"redis://h/3?guard=off&groups=100":         "h:6379 groups=100 db=3 guard=off",
	"redis://h?slot=16383":                     "h:6379 h:6379/slot-16383",
	"c.westus.redis.azure.net:10000,user=u":    "c.westus.redis.azure.net:10000 login={u } tls",
	"c.redis.cache.windows.net:6379,user=u":    "c.redis.cache.windows.net:6379 login={u }",
	"redis://c.redis.cache.windows.net:6380":   "c.redis.cache.windows.net:6380",
	"h:1,password=a;b":                         "h:1 login={ a;b}",

	"redis+cluster://h": "h:6379 cluster",
	"rediss+cluster://u:p@a:1,b/0?addr=c:3&max_redirects=2": "a:1+b:6379+c:3 cluster login={u p} tls",
	"valkey+cluster://h?voters=5&groups=3":                  "h:6379 cluster voters=5 groups=3",
	"redis-cluster://h?cluster-node-timeout=5000ms":         "h:6379 cluster timeout=5s",
	"redis://h?slot=0&cluster_node_timeout=15s":             "h:6379 timeout=15s h:6379/slot-0",

	"h:6380,password=a+b/c@d#%=,ssl=True,abortConnect=False":       "h:6380 login={ a+b/c@d#%=} tls",
	"h, SSL = true, User=u, Password=p, defaultDatabase=2,":        "h:6380 db=2 login={u p} tls",
	"[::1]:1,ssl=true,sslHost=n,sslprotocols=Tls13":                "[::1]:1 tls 1.3 as=n",
	"redis,password=p,namespace=shop:":                             "redis:6379 login={ p} namespace=shop:",
	"h:6380,password=p":                                            "h:6380 login={ p}",
	"c.redis.cache.windows.net:6380,password=p":                    "c.redis.cache.windows.net:6380 login={ p} tls",
	"c.westus.redis.azure.net:10000,password=p,ssl=False":          "c.westus.redis.azure.net:10000 login={ p}",
	"a:1,b,serviceName=m,password=p,sentinelPassword=q":            "a:1+b:26379 master=m login={ p} sentinels={ q}",
	"redis+sentinel://u:p@a:1/m/2?addr=b:2&addr=c":                 "a:1+b:2+c:26379 master=m db=2 login={u p} asked={u p}",
	"rediss+sentinel://:p@a,[::1]:2/m?sentinel_password=q":         "a:26379+[::1]:2 master=m login={ p} sentinels={ q} tls",
	"redis-sentinel://secret@a:1,b:2/3#m":                          "a:1+b:2 master=m db=3 login={secret } asked={ secret}",
	"rediss-sentinel://a:1?sentinelMasterId=m":                     "a:1 master=m tls",
	"redis://s:q@a:1/2?master_name=m&username=u&password=p":        "a:1 master=m db=2 login={u p} sentinels={s q}",
	"redis+sentinel://a/m?sentinel_username=s&sentinel_password=q": "a:26379 master=m sentinels={s q}",
}

// Each address must yield the endpoints and non-default settings that validAddresses lists for it.
func TestParseValidAddresses(t *testing.T) {
	for text, want := range validAddresses {
		a, err := Parse(text)
		require.Equal(t, text, err, nil)
		if got := describe(a); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// ParseOptions must return the same options as redis.ParseURL for these URLs.
func TestAgreesWithGoRedis(t *testing.T) {
	for _, text := range []string{
		"REDIS://h/", "redis://h//2/", "redis://h#x", "redis://[fe80::1%25eth0]:1",
		"redis://me@corp:a:b%2F,;=@h:1/2?db=3&db=4", "redis://my_host?&pool_fifo", "redis://hôte",
		"rediss://h?skip_verify=true&skip_verify=", "rediss://[::1]:1?skip_verify=1", "unix:/s", "unix://u:p@h/my dir/s?db=1",
		"redis://h?protocol=3&client_name=a+b&dial_timeout=3&max_retries=-1&conn_max_lifetime=1m",
	} {
		assertSameOptionsAsGoRedis(t, text)
	}
}

func assertSameOptionsAsGoRedis(t *testing.T, text string) {
	t.Helper()
	theirs, err := redis.ParseURL(text)
	require.Equal(t, text, err, nil)
	ours, err := ParseOptions(text)
	require.Equal(t, text, err, nil)
	if !reflect.DeepEqual(ours, theirs) {
		t.Errorf("%s:\n%+v, want\n%+v", text, ours, theirs)
	}
}

// The validity of an address must not depend on the application's go-redis version.
func TestOptionsOfNewerGoRedis(t *testing.T) {
	for _, name := range newerTuningOptions {
		_, err := Parse("redis://h?" + name + "=1")
		require.Equal(t, name, err, nil)
	}

	// Ignoring this option would authenticate the client as the default user.
	const emptyPassword = "redis://u@h?auth_empty_password=1"
	a, err := Parse(emptyPassword)
	require.Equal(t, emptyPassword, err, nil)
	require.Equal(t, emptyPassword, describe(a), "h:6379 login={u }")
	options := a.tunedOptions(time.Second, time.Second)
	logsIn := options.Password != "" || neweroptions.AuthEmptyPassword(options)
	require.Equal(t, "logs in as u", logsIn && options.Username == "u", true)
	require.Equal(t, "behind a proxy", strings.Contains(a.URLOfProxy("p:1"), "auth_empty_password="), true)
}

func TestParseInvalidAddresses(t *testing.T) {
	for text, wantText := range map[string]string{
		"h:6379":                                   "invalid URL: use redis://",
		"redis:6379":                               "invalid URL: use redis://",
		"redis://h,password=p":                     "mixes a URL and a connection string",
		"redis+cluster://h/1":                      "locks on a cluster always use database 0",
		"redis+cluster://h?voters=0":               "voters must be a number between 1 and 100",
		"redis+cluster://h?groups=x":               "groups must be a number between 1 and 100",
		"redis+cluster://h?groups=34":              "34 groups of 3 voters",
		"redis+cluster://h?addr=":                  "addr must be the host:port of a cluster member",
		"redis+cluster://h?cluster_node_timeout=5": "with a unit",
		"redis+cluster://h?master_name=m":          "requires a Sentinel deployment",
		"redis+cluster://h?slot=1":                 "option slot requires an address that always points",
		"redis://h?slot=16384":                     "slot must be a number between 0 and 16383",
		"redis://h?voters=3":                       "voters requires a Redis Cluster: use redis+cluster://",
		"redis://h,user=u":                         "invalid URL",
		"redis://h?colour=red":                     "redis://h: unknown option colour",
		"h:1,password=p,ssl=true,colour=red":       "h:1: unknown option colour",
		"redis://h?password=p&colour=red":          "unknown option colour",
		"h:1,password=p,noSuchOption=1,ssl=true":   "unknown option noSuchOption",
		"redis://h?no_such_flag":                   "unknown option no_such_flag",
		"redis://h?tls13=1":                        "unknown option tls13",
		"redis://h?password=tom&jerry":             "unknown option at position 2, directly after the password",
		"redis://h?db=1&password=p&xKQa=r":         "unknown option at position 3, directly after the password",
		"h:1,password=p,ab=c":                      "unknown option at position 2, directly after the password",
		"h:1,ssl=true,aKeyInBase64=":               "unknown option at position 2 (redacted",
		"h:1,password=p,channelPrefix=x":           "option channelPrefix is not supported",
		"h:1,checkCertificateRevocation=true":      "checkCertificateRevocation must be false",
		"h:1,ssl=true,sslprotocols=Tls11":          "sslprotocols must be Tls12",
		"h:1,password=a,b":                         "if the password contains a comma, use a URL",
		"h:1,password=a;g:1,ssl=true":              "each node on a separate line",
		"h:1,abortConnect=False;g,ssl=true":        "each node on a separate line",
		"h:1,g:1,password=p":                       "multiple hosts",
		"redis://h?guard=none":                     "option guard must be off, witness or best-effort",
		"redis://h?namespace=":                     "option namespace is empty",
		"redis://h?namespace=a&namespace=b":        "conflict",
		"redis://h?pool_size=many":                 "option pool_size has an invalid value",
		"redis://h?family=5":                       "option family must be 4, 6",
		"redis://h?ssl=ture":                       "option ssl must be true or false",
		"redis://h?ssl_cert_reqs=required":         "option ssl_cert_reqs requires TLS",
		"rediss://h?ssl=false":                     "option ssl disables it",
		"rediss://h?skip_verify=1&verifyPeer=FULL": "skip_verify and verifyPeer conflict",
		"unix:///s?ssl=true":                       "TLS is not supported on Unix sockets",
		"unix:///s?master_name=m":                  "master_name requires a Sentinel deployment",
		"unix:///s&password=p":                     "the URL path contains an option: put ? before the first option",
		"rediss://h?cacert=ca.pem?password=p":      "the value of option cacert contains another option",
		"rediss://h?cert=c&key=-----BEGIN+PRIVATE": "option key contains PEM data",
		"redis://h?passwordsecret":                 "unknown option at position 1 (redacted",
		"redis://h:1\n# the second":                "must not contain comments",
		"redis://u:ph:1":                           "missing @ after the password",
		"redis://h?password=a@b":                   "%40",
		"redis://h?password=a#b":                   "%23",
		"redis://h?password=a%":                    "not percent-encoded",
		"redis://h?addr=g:1":                       "addr requires a Sentinel deployment",
		"redis://h:":                               "the port is empty",
		"redis://h:/2":                             "the port is empty",
		"redis+cluster://h:1?addr=g:":              "addr must be the host:port",
		"redis://h/2?db=":                          "db is not a database number",
		"redis+sentinel://h":                       "missing master name",
		"redis+sentinel://h/m/x":                   "the path must be a master name followed by",
		"h:1,abortConnect=False :2,password=p":     "each node on a separate line",
		"redis+sentinel://h/m?addr=":               "addr must be the host:port",
		"redis+sentinel://h/m?replica_only=true":   "replica_only is not supported",
	} {
		if _, err := Parse(text); !strings.Contains(fmt.Sprint(err), wantText) {
			t.Errorf("%s: %v, want %q", text, err, wantText)
		}
	}
}

// Each address is what remains of a valid one if the variable for a host is unset or blank.
func TestEmptyHostIsRejected(t *testing.T) {
	for _, text := range []string{
		"redis://", "redis:", "redis://:", "redis://:6379", "redis:///3", "redis://?password=secret", "rediss://u:secret@:6379/0",
		"redis://:secret@", ":6379", " :6379", ":6380,password=secret,ssl=True",
		"redis+sentinel://:secret@:26379/m", "redis+sentinel:///m?addr=h:1", "redis+sentinel://h,/m", "redis://:26379?master_name=m",
		"redis+cluster://u:secret@:6379", "redis+cluster://h:1,:2",
	} {
		_, err := Parse(text)
		if shown := fmt.Sprint(err); !strings.Contains(shown, "the host is empty") || strings.Contains(shown, "secret") {
			t.Errorf("%q: %v, want an error about the empty host, without the password", text, err)
		}
	}
	// These less common forms get a more general error.
	for _, text := range []string{
		"redis:// ", "redis:// :6379", "redis://u:secret@\t:6379", "redis+sentinel://h/m?addr=:26379&password=secret",
		"redis+cluster://h?addr=:6379", "redis+cluster://h?addr=g:1,:2", "redis+cluster://h?addr=%20:6379",
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want an error without the password", text, err)
		}
	}
}

// A setting that redis.Options cannot represent must cause an error instead of being dropped silently.
func TestParseOptionsRejectsUnrepresentableSettings(t *testing.T) {
	for text, advice := range map[string]string{
		"redis://h?namespace=a:":  "WithNamespace",
		"redis://h?guard=witness": "WithWitnessGuard",
		"redis+sentinel://h/m":    "NewFailoverClient",
		"redis+cluster://h":       "NewCluster",
		"redis://h?groups=2":      "groups.Open",
	} {
		if _, err := ParseOptions(text); !strings.Contains(fmt.Sprint(err), advice) {
			t.Errorf("%s: %v, want %q", text, err, advice)
		}
	}
}

func TestAllAddressesHaveOneNamespace(t *testing.T) {
	_, errs := ParseList([]string{"redis://a?namespace=x:", "redis://b", "c:1,namespace=x:", "redis://d?namespace=y:"})
	require.Equal(t, "errors", len(errs), 2)
	require.Equal(t, "first error", errs[0].Error(),
		`node 2 has no namespace, but node 1 has namespace "x:": use the same ?namespace= in every URL`)
}

// The expected value lists the node names of each group. A cluster address expands to one node per voting hash slot.
func TestFleets(t *testing.T) {
	for list, fleets := range map[string]string{
		"redis://a,redis://b":                                        "[[a:6379 b:6379]]",
		"redis+cluster://a:1,b:2":                                    "[[a:1/slot-5397 a:1/slot-10858 a:1/slot-16320]]",
		"redis+cluster://a:1?voters=1,redis://b:2":                   "[[a:1/slot-16320 b:2]]",
		"redis+cluster://a:1?voters=1&groups=2":                      "[[a:1/slot-16320] [a:1/slot-8128]]",
		"redis://a:1?groups=2,redis+cluster://b:2?voters=1&groups=2": "[[a:1] [b:2/slot-8128]]",
	} {
		addresses, errs := ParseList(Split(list))
		require.Equal(t, list, len(errs), 0)
		var names [][]string
		for group, fleet := range Fleets(addresses) {
			names = append(names, nil)
			for _, a := range fleet {
				names[group] = append(names[group], a.Name())
			}
		}
		require.Equal(t, list, fmt.Sprint(names), fleets)
	}
}

// Split must separate any two address formats, whichever separator is used.
func TestSplitMixedForms(t *testing.T) {
	addresses := []string{
		"a.redis.cache.windows.net:6380,password=ab+/c=,ssl=True,abortConnect=False",
		"10.0.0.1:6380,ssl=true,user=me@corp,password=p@ss",
		"s:1,t:2,serviceName=m,password=p",
		"redis://h:1", "redis://u:a,b@h/0", "valkeys://h?password=a,b", "unix:///my dir/s",
		"redis-sentinel://:a,b@s:1,t:2/0#m", "redis+sentinel://s:1,t:2/m?addr=u:3,v:4",
	}
	for _, first := range addresses {
		for _, second := range addresses {
			for _, format := range []string{"%s,%s", "%s, %s,", "%s;%s", "%s %s", "%s\r\n%s\r\n", "\ufeff\"%s\", \"%s\""} {
				list := fmt.Sprintf(format, first, second)
				got := Split(list)
				if slices.Equal(got, []string{first, second}) {
					continue
				}
				// Without a line break, it can be ambiguous where the hosts of a connection string begin.
				endsLikeHost := strings.HasSuffix(first, ",v:4") || strings.HasSuffix(first, ",b")
				ambiguous := isConnectionString(second) && (endsLikeHost || strings.Contains(second, "serviceName"))
				if !ambiguous || strings.Contains(format, "\n") {
					t.Errorf("%q: %q", list, got)
				}
			}
		}
	}
}

func TestSplitDoesNotMistakeOtherOptionsForAPassword(t *testing.T) {
	require.Equal(t, "addresses", len(Split("redis://h?auth_empty_password=true,unix:/s")), 2)
}

func TestSplitLeavesPasswordsWhole(t *testing.T) {
	for _, text := range []string{
		"redis://:a,b:1,ssl=true@h", "h:1,password=a,b,ssl=true", "h:1,password=a,b.c:1,ssl=true", "h:1,password=a b:1,ssl=true",
		"redis://h?password=a,b:1,ssl=true", "h:1,user = u,password=p", "h:1,password=\r\np,ssl=true",
	} {
		if got := Split(text); !slices.Equal(got, []string{text}) {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestSplitAfterAPasswordEndingInTheWordPassword(t *testing.T) {
	list := []string{"a,password=mypassword", "b,ssl=true"}
	if got := Split(strings.Join(list, "\n")); !slices.Equal(got, list) {
		t.Errorf("got %q, want %q", got, list)
	}
}

// Accidental whitespace or quotes in a namespace would create a separate set of locks, so they are rejected.
// Percent-encoding marks them as intentional.
func TestNamespaceWithATypo(t *testing.T) {
	for text, wantText := range map[string]string{
		"redis://h?namespace=shop: ":               `the namespace ends with " "`,
		"redis://h?namespace=c++":                  "%2B for a plus sign",
		"redis://h?namespace= shop:&db=1":          `the namespace begins with " "`,
		"redis://h?namespace=shop:  # production":  "followed by a # comment",
		`redis://h?namespace="shop:"`:              `the namespace begins with "\""`,
		"h:1,namespace=shop: # production":         "followed by a # comment",
		"h:1,namespace='shop:',ssl=true":           `the namespace begins with "'"`,
		"redis://h?namespace=shop:?guard=off":      "namespace contains another option: separate the options with &",
		"redis://h?namespace=shop:;db=1":           "namespace contains another option",
		`redis://h?namespace=shop:\u0026guard=off`: "namespace contains another option",
		"h:1,namespace=shop:&ssl=true":             "separate the options with a comma",
	} {
		if _, err := Parse(text); !strings.Contains(fmt.Sprint(err), wantText) {
			t.Errorf("%s: %v, want %q", text, err, wantText)
		}
	}
	for written, namespace := range map[string]string{
		"shop:%0D": "shop:\r", "%22shop:%22%20": `"shop:" `, "a%3Fdb%3D1": "a?db=1", "my+shop's:": "my shop's:", "env=prod;team=a:": "env=prod;team=a:",
	} {
		a, err := Parse("redis://h?namespace=" + written)
		require.Equal(t, written, err, nil)
		require.Equal(t, written, a.Namespace, namespace)
		proxy, err := Parse(a.URLOfProxy("proxy:1"))
		require.Equal(t, written+" behind a proxy", err, nil)
		require.Equal(t, written+" behind a proxy", proxy.Namespace, namespace)
	}
}
