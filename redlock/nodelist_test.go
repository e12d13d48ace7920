package redlock_test

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

func jsonOf(list []string) string {
	text, _ := json.MarshalIndent(list, "", "\t")
	return string(text)
}

// SplitNodes returns the same URLs regardless of separators, quotes, brackets and surrounding whitespace.
func TestSplitNodes(t *testing.T) {
	password := url.UserPassword("app", `a,b:c/d?e#f%g@h "i"`).String() // The comma stays unescaped.
	for _, clean := range [][]string{
		{"redis://a:1", "redis://b:2", "rediss://c:3/0?cacert=/x"},
		{"redis://" + password + "@a:1", "redis://" + password + "@b:2", "REDIS://:p,q@c:3"},
		{"unix:///tmp/my dir/redis.sock", "redis://[::1]:2"},
	} {
		one := strings.Join(clean, ",")
		for _, text := range []string{
			one, one + "\n", one + "\r\n", "\ufeff" + one, one + ",", "," + one, one + " , ", `"` + one + `"`, "'" + one + "'\n", "“" + one + "”",
			"\ufeff\"" + one + "\"\r\n", strings.Join(clean, ", "), strings.Join(clean, ";"), strings.Join(clean, "; ") + ";",
			strings.Join(clean, " ,\t"), strings.Join(clean, ",,"), strings.Join(clean, "\n"), strings.Join(clean, ",\r\n") + "\r\n",
			strings.Join(clean, " "), `"` + strings.Join(clean, `","`) + `"`, `"` + strings.Join(clean, `", "`) + `"`, "\u200b" + one,
			jsonOf(clean), "\ufeff'" + jsonOf(clean) + "'\r\n", strings.ReplaceAll(jsonOf(clean), "/", `\/`),
			"[" + one + "]", "[" + strings.Join(clean, " ") + "]", "['" + strings.Join(clean, "', '") + "']",
		} {
			if got := redlock.SplitNodes(text); !slices.Equal(got, clean) {
				t.Errorf("%q:\n%q, want\n%q", text, got, clean)
			}
		}
	}
	for text, want := range map[string][]string{
		"":                                 nil,
		" \r\n":                            nil,
		"[]":                               nil,
		`["redis://a:1", ""]`:              {"redis://a:1", ""},
		`["redis://a?db=1\u0026ssl=1",]`:   {"redis://a?db=1&ssl=1"},
		`["a:1,password=p;'"]`:             {"a:1,password=p;'"},
		"[::1]:1,password=p]":              {"[::1]:1,password=p]"},
		`"",`:                              nil,
		`redis://:p\,q@a:1,redis://b:2`:    {"redis://:p,q@a:1", "redis://b:2"}, // An escaped comma is accepted too.
		"redis://a:1,b:2":                  {"redis://a:1", "b:2"},
		"redis://:p,q@a:1,b:2,redis://c:3": {"redis://:p,q@a:1", "b:2", "redis://c:3"},
	} {
		if got := redlock.SplitNodes(text); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// Open says what to do about a list that is unset or not split, and shows no password.
func TestOpenOfAList(t *testing.T) {
	c := modelNodes(1).build(t)
	c.assertConfigError(errOf(redlock.Open(redlock.SplitNodes(""))), "no nodes", "environment variable")
	for _, list := range []string{"redis://:secret@127.0.0.1:1,rediss://127.0.0.1:2", "unix:///none/a,unix:///none/b"} {
		err := errOf(redlock.Open([]string{list}))
		c.assertConfigError(err, "multiple URLs", "SplitNodes")
		c.assertTrue(!strings.Contains(err.Error(), "secret"), "a password in %v", err)
	}
	err := errOf(redlock.Open(redlock.SplitNodes("redis://:my,secret://@127.0.0.1:1")))
	c.assertTrue(!strings.Contains(err.Error(), "secret"), "a password in %v", err)
}
