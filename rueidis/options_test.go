package redlockrueidis

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/redis/rueidis"
)

// The caller may reuse the memory behind a ClientOption's strings and slices, so the client must not retain it.
func TestClientKeepsNoStringOrSliceOfItsCaller(t *testing.T) {
	buffer := []byte("original")
	text := unsafe.String(&buffer[0], len(buffer))
	list := []string{text}
	o := rueidis.ClientOption{
		InitAddress: list, ClientSetInfo: list, ClientTrackingOptions: list,
		Username: text, Password: text, ClientName: text,
	}
	direct := newClient(o)
	o.Sentinel = rueidis.SentinelOption{MasterSet: text, Username: text, Password: text, ClientName: text}
	behindSentinel := newClient(o)

	copy(buffer, "recycled")
	list[0] = "recycled"
	for _, c := range []*client{direct, behindSentinel} {
		if kept := fmt.Sprintf("%+v %+v", c.option, c.target); strings.Contains(kept, "recycled") {
			t.Errorf("the client retained the caller's memory: %s", kept)
		}
	}
}
