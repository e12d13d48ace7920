package keyspace

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A family is the common prefix of a semaphore's permit keys. An empty family in the table means that the name is
// rejected.
func TestSemaphoreKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ prefix, name, family string }{
		{"", "s", "s:{s}:permit"},
		{"", "{s}", "{s}:permit"},
		{"lock:", "s", "lock:s:{s}:permit"},
		{"", "a{b}c", "a{b}c:permit"},
		{"", "a{c", "a{c:{a{c}:permit"},
		{"{p}", "s", "{p}s:{s}:permit"},
		{"", "s:permit:3", "s:permit:3:{s:permit:3}:permit"},
		{"", "}s", ""}, {"", "a{}c", ""}, {"{}", "s", ""},
	} {
		if got, ok := (Space{Prefix: c.prefix}).SemaphoreFamily(c.name); ok != (c.family != "") || ok && got != c.family {
			t.Errorf("%q, %q: %q, %v", c.prefix, c.name, got, ok)
		}
	}
	for key, slot := range map[string]int{"{s}:permit:1": 1, "{s}:permit:007": 7, "{s}:permit:12345678901234567890": -1} {
		require.Equal(t, key, fmt.Sprint(ParseSlot(key)), fmt.Sprint("{s}:permit", slot, true))
	}
}

// Other versions of the library use the same names, so none of them may change.
func TestNamesAreStable(t *testing.T) {
	t.Parallel()
	space := Space{Prefix: "a*[b]:"}
	for got, want := range map[string]string{
		space.Key("n"):                "a*[b]:n",
		space.Name("a*[b]:n"):         "n",
		space.Pattern(`?\`):           `a\*\[b\]:\?\\*`,
		ProbeName("x"):                "redlock:ready:x",
		Channel("id"):                 "redlock:id",
		Queue("k"):                    "redlock:queue:{k}",
		Queue("{k}"):                  "redlock:queue::{k}",
		Readers("k"):                  "redlock:readers:{k}",
		SemaphoreQueue("{s}:permit"):  "redlock:queue:{s}:permit",
		freeSlotListSuffix:            ":free",
		CounterMember("{s}:permit:7"): CounterMember("{s}:permit"),
	} {
		require.Equal(t, "name", got, want)
	}
	for _, name := range []string{"epoch", "identity", "ttls", "tokens", "evictions", "witness", "queue:x", "readers:x"} {
		require.Equal(t, name+" is reserved", Space{Prefix: "redlock:"}.IsReserved(name), true)
		require.Equal(t, name+" is reserved after a prefix", space.IsReserved("redlock:"+name), false)
	}
}

func TestNamespace(t *testing.T) {
	t.Parallel()
	space := Space{Namespace: "a*:", Prefix: "p:"}
	family, _ := space.SemaphoreFamily("s")
	for got, want := range map[string]string{
		space.Key("n"):                 "a*:p:n",
		space.Name("a*:p:n"):           "n",
		family:                         "a*:p:s:{s}:permit",
		space.Pattern(""):              `a\*:p:*`,
		space.Namespace.Qualify(Epoch): "a*:redlock:epoch",
		space.Namespace.Pattern():      `a\*:redlock:*`,
		Namespace("").Flag():           "",
		Namespace("shop:").Flag():      " --namespace=shop:",
		Namespace("Bob's $1").Flag():   ` --namespace='Bob'\''s $1'`,
	} {
		require.Equal(t, "name", got, want)
	}
	require.Equal(t, "own epoch is reserved", Space{Namespace: "shop:"}.IsReserved(Epoch), true)
	require.Equal(t, "default epoch is reserved", Space{Namespace: "redlock:"}.IsReserved("epoch"), true)
}

// The suggested flag omits --verbatim, which would also make the command keep any whitespace or quotes around
// REDLOCK_NAMESPACE.
func TestFlagOfAPaddedPrefix(t *testing.T) {
	require.Equal(t, "flag", PrefixFlag("job: "), ` --prefix='job: '`)
}

// A suggested command line must also work for an application whose namespace is surrounded by whitespace or quotes.
func TestFlagOfAPaddedNamespace(t *testing.T) {
	for namespace, want := range map[Namespace]string{
		"my shop:":  ` --namespace='my shop:'`,
		"shop: ":    ` --verbatim --namespace='shop: '`,
		"'shop:'\r": ` --verbatim --namespace=$'\047shop:\047\015'`,
	} {
		if got := namespace.Flag(); got != want {
			t.Errorf("%q: %s, want %s", namespace, got, want)
		}
	}
}
