package address

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/addresstest"
	"github.com/quorumlock/redlock/internal/test/require"
)

// secretMark occurs in every fragment of the passwords in these tests.
const secretMark = addresstest.Mark

// passwordTemplates are addresses with a placeholder for a password. Some are deliberately invalid.
var passwordTemplates = []string{
	"redis://u:%s@h:1/0", "valkeys://%s@h", "redis://%s@h/x", "redis+socket://:%s@/s", "http://:%s@h", "u:%s@h:1",
	"redis://h?password=%s", "redis://h:1/0?password=%s&ssl=true", "redis://h?password=%s&db=x", "unix:///s?password=%s",
	"redis://h,password=%s", "redis://h:1,password=%s,ssl=true",
	"h:6380,password=%s,ssl=True,abortConnect=False", "h,ssl=true,Password=%s", "h:1,password=%s,ssl=maybe", "password=%s,h:1",
	"redis+sentinel://u:%s@s:1,t:2/m/0", "redis-sentinel://%s@s#m", "redis+sentinel://s/m?sentinel_password=%s&addr=t:2",
	"redis+sentinel://s?password=%s", "s:1,serviceName=m,sentinelPassword=%s",
}

// assertPasswordHidden fails if a fragment of the password appears in a parse error, or in a field that names or
// selects a node.
func assertPasswordHidden(t *testing.T, list string) {
	t.Helper()
	for _, text := range append(Split(list), list) {
		a, err := Parse(text)
		shown := fmt.Sprint(err)
		if err == nil {
			shown = fmt.Sprint(a.Name(), a.origin, a.endpoints, a.Namespace, a.tls, a.tuning.ClientName)
		}
		if strings.Contains(shown, secretMark) {
			t.Errorf("%q: the password is in %q", list, shown)
		}
	}
}

// randomPassword returns copies of secretMark mixed with characters that are special in addresses.
func randomPassword(random *rand.Rand) string {
	separators := strings.Split("@ / # ? : % [ ] & = + ; , . \\ ' \" :1 :1, :1/ ,, == é \xff \t", " ")
	separators = append(separators, " ", ", ")
	password := secretMark
	for range random.IntN(5) {
		password += separators[random.IntN(len(separators))]
		if random.IntN(4) > 0 {
			password += secretMark
		}
	}
	return password
}

// The passwords contain unescaped separators. No part of one may end up in a parse error, or in a field that names or
// selects a node.
func TestNoPasswordIsShownOrDialled(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		var list []string
		for range 1 + random.IntN(2) {
			template := passwordTemplates[random.IntN(len(passwordTemplates))]
			list = append(list, fmt.Sprintf(template, randomPassword(random)))
		}
		assertPasswordHidden(t, strings.Join(list, []string{",", ";", "\n"}[random.IntN(3)]))
	}
}

func TestNoPasswordIsShownAfterATypingMistake(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for range 5000 {
		text := addresstest.Damaged(random, "h:6379", "/s")
		assertPasswordHidden(t, text)
		if a, err := Parse(text); err == nil && strings.Contains(a.tunedOptions(0, 0).Username, secretMark) {
			t.Errorf("%q: the password is in the user name", text)
		}
		if !HasPassword(text) {
			t.Errorf("%q: the password is not recognised", text)
		}
	}
}

func TestHasPasswordIgnoresOrdinaryNames(t *testing.T) {
	for _, name := range []string{
		"user:alice@example.com", "deploy@web:8080", "https://example.com/@alice", "ssh://git@host/repo", "redis://h:1",
		"nginx:1@sha256:123abc", "password-reset:7", "redis/cache:warm", "redis-jobs/alice@example.com", "node_modules/@scope/bin",
		"user:42@tenant", "user:42@tenant:7", "mail:alice@example.com:2024", "backup:root@nas:22", "ssh://git@host:22/repo",
		"https://example.com:8443/@alice", "https://example.com:8443?to=alice@example.com", "tls:certs/admin@example.com",
	} {
		require.Equal(t, name, HasPassword(name), false)
	}
}

func TestHasPasswordWithoutARedisScheme(t *testing.T) {
	for _, text := range []string{"u:p@h:6379", ":p/q@h:6380/0", "u:p@[::1]:26379", "https://u:p@h/a"} {
		require.Equal(t, text, HasPassword(text), true)
	}
}

func TestLooksLikeAddress(t *testing.T) {
	for command, isAddress := range map[string]bool{
		"redis://h": true, "h:1,ssl=true": true, "ter2@h": true, "u:p/q@h:7000": true,
		"node_modules/@scope/bin": false, "curl https://example.com": false, "ssh root@h": false,
	} {
		require.Equal(t, command, LooksLikeAddress(command), isAddress)
	}
}

// A percent-encoded password is decoded unchanged, and never appears in the error for an invalid address.
func FuzzPassword(f *testing.F) {
	for _, password := range []string{"", "a,b:1,password=c", "redis://h", "@/?#%&= \n\xff"} {
		f.Add(password)
	}
	f.Fuzz(func(t *testing.T, password string) {
		password = secretMark + password + secretMark
		encoded := strings.ReplaceAll(url.QueryEscape(password), "+", "%20")
		for _, template := range passwordTemplates {
			assertPasswordHidden(t, fmt.Sprintf(template, encoded))
		}
		for _, template := range []string{"redis://u:%s@h", "redis://h?password=%s", "redis+sentinel://:%s@s,t/m"} {
			addresses, errs := ParseList(Split(fmt.Sprintf(template+",redis://g", encoded)))
			require.Equal(t, "errors", len(errs), 0)
			require.Equal(t, "password", addresses[0].login.password, password)
		}
	})
}

// The parser must not panic on any input, and every address that it accepts must have an endpoint.
func FuzzParse(f *testing.F) {
	for text := range validAddresses {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, list string) {
		for _, text := range append(Split(list), list) {
			if a, err := Parse(text); err == nil && (a.Name() == "" || a.Options().Addr == "") {
				t.Errorf("%q has no endpoint", text)
			}
		}
	})
}
