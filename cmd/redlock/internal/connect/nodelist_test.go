package connect

import (
	"net/url"
	"testing"
)

// A password encoded by net/url is accepted, and so is a space in a socket path.
func TestNodeListAcceptsValidURLs(t *testing.T) {
	userInfo := url.UserPassword("app", `a,b:c/d?e#f%g@h "i"`).String()
	list := NodeList{"redis://" + userInfo + "@[::1]:2", "rediss://c:3/0?cacert=/x", "unix:///my dir/redis.sock"}
	if err := list.checkCharacters(); err != nil {
		t.Error(err)
	}
}
