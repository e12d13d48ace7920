package address

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func mustParse(t *testing.T, text string) *Address {
	t.Helper()
	a, err := Parse(text)
	require.Equal(t, text, err, nil)
	return a
}

// The expected value is a substring of the error, or "<nil>" if the address is valid.
func TestValuesAtAndBeyondTheirLimits(t *testing.T) {
	for text, wantText := range map[string]string{
		"redis+cluster://h?cluster_node_timeout=1ns":    "<nil>",
		"redis+cluster://h?cluster_node_timeout=24h":    "<nil>",
		"redis+cluster://h?cluster_node_timeout=0s":     "must be a duration",
		"redis+cluster://h?cluster_node_timeout=-1s":    "must be a duration",
		"redis+cluster://h?cluster_node_timeout=24h1ns": "must be a duration",
		"redis+cluster://h?voters=100":                  "<nil>",
		"redis+cluster://h?voters=101":                  "voters must be a number",
		"redis://h?slot=-1":                             "slot must be a number",
		"redis://h?slot=x":                              "slot must be a number",
		"redis://h?slot=1&voters=3":                     "option slot requires an address that always points",
		"redis+sentinel://h/m?slot=1":                   "option slot requires an address that always points",
		"redis://h/1?slot=1":                            "always use database 0",
		"redis://h?cluster_node_timeout=1s":             "requires a Redis Cluster",
		"redis://h?groups=0":                            "groups must be a number",
		"redis://h/0?db=0":                              "<nil>",
		"redis://h/-1":                                  "the path is not a database number",
		"redis://h?db=-1":                               "option db is not a database number",
		"redis://h?db=1&database=2":                     "options db and database conflict",
		"redis://h?user=a&user=b":                       "option user has conflicting values",
		"rediss://h?cacert=/a&ssl_ca_certs=/b":          "options cacert and ssl_ca_certs conflict",
		"redis://h?sentinel_password=p":                 "requires a Sentinel deployment",
		"redis+sentinel://h/m?addr=a:b":                 "addr must be the host:port of a Sentinel",
		"redis://h?namespace=a&colour=x?password=p":     "unknown option colour",
		"redis://h?namespace=a?colour=red":              "namespace contains another option",
		"redis://h?%zz=1":                               "not percent-encoded",
		"redis://h/%zz":                                 "invalid URL",
		"[1:2]:1,ssl=true":                              "use redis://",
		"h:1,ssl=true\ng,user=u":                        "each node on a separate line",
		"h:1,password=a://b":                            "each node on a separate line",
		"redis:/a@b":                                    "invalid URL",
		"redis://:a?b=c@h":                              "invalid URL",
		"s:1,serviceName=m,sentinelPassword=a;b":        "<nil>",
		"unix://":                                       "missing socket path",
		"http://h":                                      "unknown scheme",
		" ":                                             "is empty",
		"redis://a redis://b":                           "multiple URLs in a single list element",
	} {
		if _, err := Parse(text); !strings.Contains(fmt.Sprint(err), wantText) {
			t.Errorf("%q: %v, want %q", text, err, wantText)
		}
	}
}

func TestStrayCharacterIsNamedOnlyInTheDetail(t *testing.T) {
	for text, detail := range map[string]string{
		"redis://a\u00adb":   "(U+00AD) in the host",
		"redis://a=b":        "'=' (U+003D) in the host",
		"redis://a;b":        "';' (U+003B) in the host",
		"redis://:a/b@h":     "'/' in the username or password (encode it as %2F",
		"redis://:a%zb@h":    "'%' in the username or password (encode it as %25",
		"redis://:a\u00e9@h": "in the username or password (encode it as %C3%A9",
	} {
		_, err := Parse(text)
		if stray, ok := errors.AsType[*CharacterError](err); !ok || !strings.Contains(stray.Detail, detail) {
			t.Errorf("%q: %#v, want %q", text, err, detail)
		}
		// The message is the same for every character, so it cannot reveal one in any notation.
		require.Equal(t, "the message for "+text, fmt.Sprint(err), syntaxError("invalid URL").Error())
	}
}

func TestListMustAgreeOnGroupsAndGuard(t *testing.T) {
	for list, wantText := range map[string]string{
		"redis://a?groups=2 redis://b":                             "[node 2 has groups=1, but node 1 has groups=2",
		"redis://a?groups=2 redis://b?groups=2 redis://c?groups=2": "[3 URLs cannot be divided into 2 groups",
		"redis://a?groups=2":                                       "[1 URLs cannot be divided into 2 groups",
		"redis://a?guard=off redis://b":                            "[node 1 has guard=off, but node 2 does not",
		"redis://a redis://b?guard=off":                            "[node 2 has guard=off, but node 1 does not",
		"redis://a rediss://b?cacert=/nowhere":                     "[node 2: rediss://b: certificates",
		"redis://a redis://b/x":                                    "[node 2: redis://b: the path",
	} {
		addresses, errs := ParseList(strings.Fields(list))
		if addresses != nil || !strings.HasPrefix(fmt.Sprint(errs), wantText) {
			t.Errorf("%s: %v, want %q", list, errs, wantText)
		}
	}
}

func TestFleetSettingsOfAnAddressList(t *testing.T) {
	type fleet struct {
		groups                   int
		isGuardOff, isBestEffort bool
	}
	for list, want := range map[string]fleet{
		"":                                  {1, false, false},
		"redis://a?guard=witness redis://b": {1, false, false},
		"redis://a?guard=off":               {1, true, false},
		"redis://a?guard=best-effort":       {1, true, true},
		"redis+cluster://a?groups=2":        {2, false, false},
		"redis://a?guard=best-effort&groups=2 redis://b?guard=best-effort&groups=2": {2, true, true},
	} {
		addresses, errs := ParseList(strings.Fields(list))
		require.Equal(t, list, len(errs), 0)
		require.Equal(t, list, fleet{GroupCount(addresses), IsGuardOff(addresses), IsBestEffort(addresses)}, want)
		require.Equal(t, list, len(Fleets(addresses)), want.groups)
	}
}

// An application may request more groups than its address specifies. Each group has 3 voters by default, so 34 groups
// exceed the limit of 100 voters per cluster (limits.Voters).
func TestFleetRejectsGroupsThatExceedTheVoterLimit(t *testing.T) {
	const group, groups = 0, 34
	_, err := Fleet([]*Address{mustParse(t, "redis+cluster://h")}, group, groups)
	require.ErrorContains(t, err, "34 groups of 3 voters")
}

// The expected value lists the endpoint and non-default settings of the proxy URL. Credentials appear as
// {user password}. The credentials under "asked" are sent only if the server demands authentication.
func TestURLOfProxyPreservesLockSettings(t *testing.T) {
	for text, wantText := range map[string]string{
		"redis://h":                                "p:1",
		"rediss://u:a%40b@h/2?client_name=c":       "p:1 db=2 login={u a@b} client=c",
		"redis://secret@h":                         "p:1 login={secret } asked={ secret}",
		"unix:///s?guard=off&groups=2":             "p:1 groups=2 guard=off",
		"redis://h?slot=7&cluster_node_timeout=5s": "p:1 timeout=5s p:1/slot-7",
		"redis+sentinel://:a@h/m/1?namespace=n:":   "p:1 db=1 login={ a} namespace=n:",
	} {
		require.Equal(t, text, describe(mustParse(t, mustParse(t, text).URLOfProxy("p:1"))), wantText)
	}
	require.Equal(t, "without options", mustParse(t, "redis://h").URLOfProxy("p:1"), "redis://p:1")
}

func TestAddressHasPassword(t *testing.T) {
	for text, hasPassword := range map[string]bool{
		"redis://h":            false,
		"redis://h?username=u": false,
		"redis://:p@h":         true,
		"redis://secret@h":     true,
		"redis+sentinel://h/m?sentinel_password=p": true,
	} {
		require.Equal(t, text, mustParse(t, text).HasPassword(), hasPassword)
	}
	require.Equal(t, "a fragment with a password", MayBeFragment("ssl=true,password=p"), true)
	require.Equal(t, "a plain word", MayBeFragment("backup"), false)
}

func TestSplitFindsWhereEachAddressBegins(t *testing.T) {
	for list, addresses := range map[string][]string{
		`[" redis://a ", "", "redis://b",]`:    {"redis://a", "", "redis://b"},
		`['redis://a', 'redis://b']`:           {"redis://a", "redis://b"},
		"[::1]:1,password=[p]":                 {"[::1]:1,password=[p]"},
		" [\"redis://a\"],\n":                  {"redis://a"},
		"[redis://a":                           {"[redis://a"},
		"redis://a b:1,ssl=true":               {"redis://a", "b:1,ssl=true"},
		"a:1,password=p b:1,password=q":        {"a:1,password=p", "b:1,password=q"},
		"redis://[::1]":                        {"redis://[::1]"},
		"redis://a,b,,c":                       {"redis://a", "b", "", "c"},
		"a:1,password=\nb,password=p":          {"a:1,password=", "b,password=p"},
		"a:1,password=\nb:1,ssl=true":          {"a:1,password=", "b:1,ssl=true"},
		"a:1,password=p,ssl=true b:1,ssl=true": {"a:1,password=p,ssl=true", "b:1,ssl=true"},
	} {
		if got := Split(list); !slices.Equal(got, addresses) {
			t.Errorf("%q: %q, want %q", list, got, addresses)
		}
	}
}

// An unset variable must not make the list shorter, because the remaining nodes would have a smaller quorum.
func TestSplitKeepsEmptyElements(t *testing.T) {
	for list, addresses := range map[string][]string{
		",,redis://c":                {"", "", "redis://c"},
		";redis://b":                 {"", "redis://b"},
		"redis://a, ,redis://c":      {"redis://a", "", "redis://c"},
		"redis://a;;redis://c":       {"redis://a", "", "redis://c"},
		"redis://a,\n,\nredis://c":   {"redis://a", "", "redis://c"},
		"redis://a,,":                {"redis://a", ""},
		"['', 'redis://b']":          {"", "redis://b"},
		"a:1,ssl=true,,c:1,ssl=true": {"a:1,ssl=true", "", "c:1,ssl=true"},
		`redis://:p\,q@a,,redis://c`: {"redis://:p,q@a", "", "redis://c"},

		"redis://:p,,q@a,redis://b,":       {"redis://:p,,q@a", "redis://b"},
		"a:1,ssl=true,,db=1,;b:1,ssl=true": {"a:1,ssl=true,,db=1", "b:1,ssl=true"},
		`a:1,password=p\,ssl=true`:         {`a:1,password=p\,ssl=true`},
	} {
		if got := Split(list); !slices.Equal(got, addresses) {
			t.Errorf("%q: %q, want %q", list, got, addresses)
		}
	}
}

// Client libraries spell their schemes differently, but each component of a scheme always has the same meaning.
func TestSchemeComponentsDetermineTransportAndTopology(t *testing.T) {
	for name := range schemes {
		parts := strings.FieldsFunc(name, func(r rune) bool { return r == '+' || r == '-' })
		hasPart := func(words ...string) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(words, part) })
		}
		a := mustParse(t, name+"://h/0")
		require.Equal(t, name+" has TLS", a.tls != nil, hasPart("rediss", "valkeys", "tls", "ssl"))
		require.Equal(t, name+" is a socket", a.network == "unix", hasPart("unix", "socket"))
		require.Equal(t, name+" is behind Sentinel", a.Topology == Sentinel, hasPart("sentinel"))
		require.Equal(t, name+" is a cluster", a.Topology == Cluster, hasPart("cluster"))
	}
}
