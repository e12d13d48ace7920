package redlock_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	. "github.com/quorumlock/redlock/redlock"
)

// If a URL is wrong, the error has its number.
func TestOpenBadURLs(t *testing.T) {
	f := &fleet{T: t}
	for _, bad := range []string{
		"", " ", "localhost", "localhost:6379", "127.0.0.1:6379", "http://127.0.0.1:6379", "redis://127.0.0.1:port",
		"redis://[::1:6379", "redis://127.0.0.1:6379/zero", "redis://127.0.0.1:6379/0/1", "redis://127.0.0.1?colour=red",
		"redis://127.0.0.1?db=first", "unix://", "://", "redis://%zz", "redis://127.0.0.1:6379\n",
		"redis://127.0.0.1:1;redis://127.0.0.1:2",
	} {
		err := errOf(Open([]string{"redis://127.0.0.1:1", bad}))
		f.refused(err, "node 2: ", "redis://user:password@host:6379/0")
		f.that(!strings.Contains(fmt.Sprint(err), "node 1"), "%q: node 1 is fine: %v", bad, err)
	}
}

// Nodes that cannot be reached at the start are no error (R8). The error of a lock has their addresses.
func TestOpenUnreachable(t *testing.T) {
	for url, addr := range map[string]string{
		"redis://user:pass@127.0.0.1:2/3": "127.0.0.1:2", "unix:///nowhere/redis.sock": "/nowhere/redis.sock",
	} {
		c := (&client{fleet: &fleet{T: t}}).open(Open([]string{"redis://127.0.0.1:1", url}))
		err := errOf(c.Inspect(background, "x")) // it waits for both
		c.is(err, ErrNoQuorum)
		c.says(err, "node 127.0.0.1:1: ", "node "+addr+": ")
		c.is(c.err(trying), ErrNoQuorum)
		c.ok(c.Close())
	}
}

func TestCloseLeavesClientsOpen(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		own := c.embedded.Clients()
		c.ok((&client{fleet: c.fleet}).open(New(own)).Close())
		c.ok(own[0].Ping(background).Err())
	})
}

// Passwords that break a URL in different ways. Each half has a mark.
var awkward = []string{
	"", "@", "/", "#", "?", ":", "%", "%zz", " ", "[", "]", "&", "=", "\\", "\n", "\x00", "+", ";", ",", "|", "^", "%2F", "//",
	"@/", "@?", "@#", "/@", "?@", "#@", "@h:1/", "@h:1/0?", "@h/0#", ":1/", ":1/0?", ":1/0#", "é", "\xff", "://", "1/2",
}

const markA, markB = "LEFTHALF", "rightHALF"

// The places where a password stands, or where people put it.
var places = []string{
	"redis://:%s@127.0.0.1:1/0", "redis://user:%s@127.0.0.1:1", "rediss://user:%s@127.0.0.1:1/0",
	"redis://me@corp:%s@127.0.0.1:1", "redis://user:1%s@127.0.0.1:1/0",
	// URLs that have another fault too.
	"redis://user:%s@127.0.0.1:99999", "redis://user:%s@127.0.0.1:port", "redis://user:%s@[::1:1", "redis://user:%s@",
	"redis://user:%s@not a host:1", "redis://user:%s@127.0.0.1:1/abc", "redis://user:%s@127.0.0.1:1/0/1",
	"redis://user:%s@127.0.0.1:1?colour=red", "redis://user:%s@127.0.0.1:1?db=x", "redis://user:%s@127.0.0.1:1?%%zz",
	"http://user:%s@127.0.0.1:1", "unix://user:%s@/nowhere/redis.sock", "unix://user:%s@", "user:%s@127.0.0.1:1", ":%s@127.0.0.1",
	"%s@127.0.0.1", "redis:user:%s@127.0.0.1:1", "redis:/:%s@127.0.0.1:1", "redis:///:%s@127.0.0.1:1", "//:%s@127.0.0.1:1",
	"redis//:%s@127.0.0.1:1", " redis://:%s@127.0.0.1:1", "redis://:%s@127.0.0.1:1\n",
	// URLs with the password in a wrong place.
	"redis://%s@127.0.0.1:1/x", "127.0.0.1:1,password=%s,ssl=true", "localhost:1,password=%s", "redis://127.0.0.1:1/0?password=%s",
	"redis://127.0.0.1:1?colour=red&password=%s", "http://127.0.0.1:1?password=%s", "redis://127.0.0.1:1,password=%s",
}

// No error shows a password, whatever else is wrong. A percent-encoded password is not shown either.
func TestNoErrorTellsAPassword(t *testing.T) {
	f := &fleet{T: t}
	for _, place := range places {
		for _, middle := range awkward {
			password := markA + middle + markB
			for _, written := range []string{password, url.QueryEscape(password), url.PathEscape(password)} {
				raw := fmt.Sprintf(place, written)
				err := errOf(Open([]string{raw, "wrong"})) // with a second URL that is surely wrong, no connection is tried
				f.is(err, ErrConfig)
				f.keepsSecret(raw, err)
			}
		}
	}
}

// The error of a node that cannot be reached does not show it either, and neither does the log.
func TestNoNodeErrorTellsAPassword(t *testing.T) {
	f := &fleet{T: t}
	for _, middle := range awkward {
		for _, place := range []string{
			"redis://user:%s@127.0.0.1:1", "redis://:%s@127.0.0.1:99999/0", "rediss://:%s@127.0.0.1:1", "unix://u:%s@/nowhere/redis.sock",
		} {
			for _, written := range []string{markA + middle + markB, url.PathEscape(markA + middle + markB)} {
				raw, log := fmt.Sprintf(place, written), new(bytes.Buffer)
				l, err := Open([]string{raw}, WithNodeTimeout(50*ms), WithLogger(slog.New(slog.NewTextHandler(log, nil))))
				if f.keepsSecret(raw, err); err != nil {
					continue
				}
				for range 2 {
					_, err = l.TryLock(background, "x")
					f.that(errors.Is(err, ErrNoQuorum), "%q: %v", raw, err)
					f.keepsSecret(raw, err)
				}
				f.ok(l.Close())
				f.keepsSecret(raw, log)
			}
		}
	}
}

func (f *fleet) keepsSecret(raw string, shown any) {
	f.Helper()
	text := fmt.Sprint(shown)
	f.that(!strings.Contains(text, markA) && !strings.Contains(text, markB), "%q: the password is in %q", raw, text)
}
