package redlock_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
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
			one, one + "\n", one + "\r\n", "\ufeff" + one, one + ",", one + " , ", `"` + one + `"`,
			"'" + one + "'\n", "“" + one + "”",
			"\ufeff\"" + one + "\"\r\n", strings.Join(clean, ", "), strings.Join(clean, ";"), strings.Join(clean, "; ") + ";",
			strings.Join(clean, " ,\t"), strings.Join(clean, "\n,"), strings.Join(clean, ",\n\n"), "\n" + strings.Join(clean, "\n\n"), strings.Join(clean, "\n"),
			strings.Join(clean, ",\r\n") + "\r\n",
			strings.Join(clean, " "), `"` + strings.Join(clean, `","`) + `"`, `"` + strings.Join(clean, `", "`) + `"`,
			"\u200b" + one,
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
		`"",`:                              {""},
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

// The error for an invalid URL gives its position in the list.
func TestOpenBadURLs(t *testing.T) {
	f := &fleet{T: t}
	for _, bad := range []string{
		"", " ", "localhost", "localhost:6379", "127.0.0.1:6379", "http://127.0.0.1:6379", "redis://127.0.0.1:port",
		"redis://[::1:6379", "redis://127.0.0.1:6379/zero", "redis://127.0.0.1:6379/0/1",
		"redis://127.0.0.1?db=first", "unix://", "://", "redis://%zz", "redis://127.0.0.1:6379\n",
		"redis://127.0.0.1:1;redis://127.0.0.1:2", "redis://:2",
	} {
		err := errOf(redlock.Open([]string{"redis://127.0.0.1:1", bad}))
		f.assertConfigError(err, "node 2: ", "redis://user:password@host:6379/0")
		f.assertTrue(!strings.Contains(fmt.Sprint(err), "node 1"), "%q: node 1 is fine: %v", bad, err)
	}
	f.assertConfigError(errOf(redlock.Open([]string{
		"redis://127.0.0.1:1",
		"redis://127.0.0.1?colour=red",
	})), "node 2: ", "unknown option colour")
}

// Open succeeds although the nodes are unreachable (R8). Later calls fail, and the error contains the addresses.
func TestOpenUnreachable(t *testing.T) {
	for url, addr := range map[string]string{
		"redis://user:pass@127.0.0.1:2/3": "127.0.0.1:2", "unix:///nowhere/redis.sock": "/nowhere/redis.sock",
	} {
		c := (&client{fleet: &fleet{T: t}}).mustOpen(redlock.Open([]string{"redis://127.0.0.1:1", url}))
		err := errOf(c.Inspect(background, "x")) // It waits for both.
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, " 127.0.0.1:1", " "+addr+": ")
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrNoQuorum)
		c.assertNoError(c.Close())
	}
}

// awkwardPasswordParts break URL parsing in different ways. Tests put them between passwordPrefix and passwordSuffix.
var awkwardPasswordParts = []string{
	"", "@", "/", "#", "?", ":", "%", "%zz", " ", "[", "]", "&", "=", "\\", "\n", "\x00", "+", ";", ",", "|", "^", "%2F", "//",
	"@/", "@?", "@#", "/@", "?@", "#@", "@h:1/", "@h:1/0?", "@h/0#", ":1/", ":1/0?", ":1/0#", "é", "\xff", "://", "1/2",
}

const passwordPrefix, passwordSuffix = "LEFTHALF", "rightHALF"

// passwordURLFormats lists the correct and incorrect places where users put a password.
var passwordURLFormats = []string{
	"redis://:%s@127.0.0.1:1/0", "redis://user:%s@127.0.0.1:1", "rediss://user:%s@127.0.0.1:1/0",
	"redis://me@corp:%s@127.0.0.1:1", "redis://user:1%s@127.0.0.1:1/0",
	// These URLs have a second mistake.
	"redis://user:%s@127.0.0.1:99999", "redis://user:%s@127.0.0.1:port", "redis://user:%s@[::1:1", "redis://user:%s@",
	"redis://user:%s@not a host:1", "redis://user:%s@127.0.0.1:1/abc", "redis://user:%s@127.0.0.1:1/0/1",
	"redis://user:%s@127.0.0.1:1?colour=red", "redis://user:%s@127.0.0.1:1?db=x", "redis://user:%s@127.0.0.1:1?%%zz",
	"http://user:%s@127.0.0.1:1", "unix://user:%s@/nowhere/redis.sock", "unix://user:%s@", "user:%s@127.0.0.1:1", ":%s@127.0.0.1",
	"%s@127.0.0.1", "redis:user:%s@127.0.0.1:1", "redis:/:%s@127.0.0.1:1", "redis:///:%s@127.0.0.1:1", "//:%s@127.0.0.1:1",
	"redis//:%s@127.0.0.1:1", " redis://:%s@127.0.0.1:1", "redis://:%s@127.0.0.1:1\n",
	// These URLs have the password in the wrong place.
	"redis://%s@127.0.0.1:1/x", "127.0.0.1:1,password=%s,ssl=true", "localhost:1,password=%s",
	"redis://127.0.0.1:1/0?password=%s",
	"redis://127.0.0.1:1?colour=red&password=%s", "http://127.0.0.1:1?password=%s", "redis://127.0.0.1:1,password=%s",
}

// No error shows a password, whatever else is wrong. A percent-encoded password is not shown either.
func TestConfigErrorsHidePasswords(t *testing.T) {
	f := &fleet{T: t}
	for _, place := range passwordURLFormats {
		for _, middle := range awkwardPasswordParts {
			password := passwordPrefix + middle + passwordSuffix
			for _, written := range []string{password, url.QueryEscape(password), url.PathEscape(password)} {
				raw := fmt.Sprintf(place, written)
				// With a second URL that is surely wrong, no connection is tried.
				err := errOf(redlock.Open([]string{raw, "wrong"}))
				f.assertErrorIs(err, redlock.ErrConfig)
				f.assertNoPassword(raw, err)
			}
		}
	}
}

// Neither the error of an unreachable node nor the log contains the password.
func TestNodeErrorsHidePasswords(t *testing.T) {
	f := &fleet{T: t}
	for _, middle := range awkwardPasswordParts {
		for _, place := range []string{
			"redis://user:%s@127.0.0.1:1", "redis://:%s@127.0.0.1:99999/0", "rediss://:%s@127.0.0.1:1",
			"unix://u:%s@/nowhere/redis.sock",
		} {
			for _, written := range []string{
				passwordPrefix + middle + passwordSuffix,
				url.PathEscape(passwordPrefix + middle + passwordSuffix),
			} {
				raw := fmt.Sprintf(place, written)
				log := new(bytes.Buffer)
				locker, err := redlock.Open([]string{raw}, redlock.WithNodeTimeout(50*ms),
					redlock.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
				f.assertNoPassword(raw, err)
				if err != nil {
					continue
				}
				for range 2 {
					_, err = locker.TryLock(background, "x")
					f.assertTrue(errors.Is(err, redlock.ErrNoQuorum), "%q: %v", raw, err)
					f.assertNoPassword(raw, err)
				}
				f.assertNoError(locker.Close())
				f.assertNoPassword(raw, log)
			}
		}
	}
}

func (f *fleet) assertNoPassword(raw string, shown any) {
	f.Helper()
	text := fmt.Sprint(shown)
	f.assertTrue(!strings.Contains(text, passwordPrefix) && !strings.Contains(text, passwordSuffix),
		"%q: the password is in %q", raw, text)
}
