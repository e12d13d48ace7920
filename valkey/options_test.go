// Code generated from ../rueidis/options_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/valkey-io/valkey-go"
)

// The caller may reuse the memory behind a ClientOption's strings and slices, so the client must not retain it.
func TestClientKeepsNoStringOrSliceOfItsCaller(t *testing.T) {
	buffer := []byte("original")
	text := unsafe.String(&buffer[0], len(buffer))
	list := []string{text}
	o := valkey.ClientOption{
		InitAddress: list, ClientSetInfo: list, ClientTrackingOptions: list,
		Username: text, Password: text, ClientName: text,
	}
	direct := newClient(o)
	o.Sentinel = valkey.SentinelOption{MasterSet: text, Username: text, Password: text, ClientName: text}
	behindSentinel := newClient(o)

	copy(buffer, "recycled")
	list[0] = "recycled"
	for _, c := range []*client{direct, behindSentinel} {
		if kept := fmt.Sprintf("%+v %+v", c.option, c.target); strings.Contains(kept, "recycled") {
			t.Errorf("the client retained the caller's memory: %s", kept)
		}
	}
}
