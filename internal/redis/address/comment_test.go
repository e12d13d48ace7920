package address

import (
	"errors"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestTrailingCommentIsNamed(t *testing.T) {
	for _, list := range []string{
		"redis://h:1 # primary",
		"redis://h:1/0\t#primary",
		"redis://h:1\u00a0# primary",
		"redis://h:1 #",
		"redis://h:1 # ask ops@example.com",
		"redis://h:1 # was redis://g:1",
		"redis://u:p@h:1/0 # primary, in Paris",
		"redis://h?password=p # primary",
		"redis://h?username=u # primary",
		"rediss://h?cacert=/ca.pem # see #12",
		"unix:///run/redis.sock # local",
		"redis+sentinel://h/m # primary",
		"redis://h?master_name=m # primary",
		"redis+cluster://a,b # primary",
		"h:1,serviceName=m # primary",
		"h:1,password=a #b,ssl=true # primary",
		"h:1,abortConnect=False # primary, in Paris",
		`"redis://a,redis://b" # production`,
		`["redis://a", "redis://b"] # production`,
		"redis://a # first\r\nredis://b # second\r\n",
	} {
		_, faults := ParseList(Split(list))
		if err := errors.Join(faults...); !errors.Is(err, errComment) {
			t.Errorf("%q: %v", list, err)
		}
	}
}

func TestPasswordIsNotTakenForAComment(t *testing.T) {
	for _, text := range []string{
		"redis://:a#b@h", "redis://:a #b@h", "redis://u:a # b@h", "redis://u:12 #b@h", "redis://:a@b #c@h",
		"redis://h?password=a #b", "h:1,password=a #b,ssl=maybe", "h:1,password=a # b,ssl=maybe",
	} {
		if _, err := Parse(text); err == nil || errors.Is(err, errComment) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestValidAddressesWithANumberSign(t *testing.T) {
	for text, password := range map[string]string{
		"h:1,password=a #b,ssl=true":                  "a #b",
		"h:1,password=a # b":                          "a # b",
		"redis://:a%20%23b@h":                         "a #b",
		"redis-sentinel://:p@h/0#m":                   "p",
		"h:1,name=worker #1,password=p":               "p",
		"h:1,password=p,abortConnect=False # primary": "p",
	} {
		require.Equal(t, text, mustParse(t, text).login.password, password)
	}
}
