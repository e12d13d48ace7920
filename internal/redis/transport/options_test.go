package transport

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/test/require"
)

type unlimited struct{}

func (unlimited) Allow() error       { return nil }
func (unlimited) ReportResult(error) {}

// fields are values for redis.Options, by name.
type fields map[string]any

// optionsWithNewerTypes has the options whose values only a newer go-redis can express (newest_test.go).
var optionsWithNewerTypes []fields

// existInGoRedis reports whether the go-redis of this build has all the fields.
func (f fields) existInGoRedis() bool {
	for name := range f {
		if _, exists := reflect.TypeFor[redis.Options]().FieldByName(name); !exists {
			return false
		}
	}
	return true
}

// clientOptions has every option of go-redis, each with those that it needs.
func clientOptions() []fields {
	all := slices.Clone(optionsWithNewerTypes)
	for name, value := range (fields{
		"Network": "tcp4", "NodeAddress": "elsewhere:1", "ClientName": "app", "Protocol": 3, "DB": 3, "Limiter": unlimited{},
		"MaxRetries": 9, "MaxRetryBackoff": -1, "DialTimeout": time.Hour, "DialerRetries": 1, "DialerRetryTimeout": time.Hour,
		"ReadTimeout": -2, "WriteTimeout": -1, "ContextTimeoutEnabled": true, "ReadBufferSize": 4096, "WriteBufferSize": 16,
		"PipelineReadBufferSize": 4096, "PipelineWriteBufferSize": 4096, "PipelinePoolSize": 1, "PipelineMinIdleConns": 2,
		"PoolFIFO": true, "PoolSize": 1, "MaxConcurrentDials": 1, "PoolTimeout": 1, "MinIdleConns": 2, "MaxIdleConns": 1,
		"ConnMaxIdleTime": 1, "ConnMaxLifetime": 1, "FailingTimeoutSeconds": 1,
		"DisableIndentity": true, "DisableIdentity": true, "IdentitySuffix": "x", "UnstableResp3": true,

		"Dialer":                       redis.NewDialer(&redis.Options{}),
		"OnConnect":                    func(ctx context.Context, c *redis.Conn) error { return c.Ping(ctx).Err() },
		"CredentialsProvider":          func() (string, string) { return "app", "secret" },
		"CredentialsProviderContext":   func(context.Context) (string, string, error) { return "app", "secret", nil },
		"StreamingCredentialsProvider": &provider{password: "secret"},
		"DialerRetryBackoff":           func(int) time.Duration { return time.Hour },
		"PushNotificationProcessor":    redis.NewPushNotificationProcessor(),
		"MaintNotificationsConfig":     &maintnotifications.Config{Mode: maintnotifications.ModeAuto},
	}) {
		all = append(all, fields{name: value})
	}
	return append(all, []fields{
		{"Username": "app", "Password": "secret"},
		{"Username": "open", "AuthEmptyPassword": true},
		{"MinRetryBackoff": time.Hour, "MaxRetryBackoff": time.Hour},
		{"MaxActiveConns": 1, "PoolSize": 1},
		{"ConnMaxLifetime": time.Minute, "ConnMaxLifetimeJitter": time.Minute},
		{"ConnMaxIdleTime": time.Millisecond, "ConnMaxLifetimeReapInterval": time.Millisecond},
	}...)
}

// With any options of the program, the node connects, votes, listens, and connects again.
// go-redis logs nothing meanwhile.
func TestEveryOptionOfTheClient(t *testing.T) {
	s := process(t)
	s.do("ACL SETUSER app on >secret ~* &* +@all")
	s.do("ACL SETUSER open on nopass ~* &* +@all")
	logged.drain()
	// TLS has tests of its own. A recorder is only told what happens, like the one for all clients.
	tried := map[string]bool{"Addr": true, "TLSConfig": true, "OTelRecorder": true}
	nodes := make(map[string]*subject)
	for _, set := range clientOptions() {
		if !set.existInGoRedis() {
			continue
		}
		var names string
		n := s.another("", func(o *redis.Options) {
			for name, value := range set {
				field := reflect.ValueOf(o).Elem().FieldByName(name)
				field.Set(reflect.ValueOf(value).Convert(field.Type()))
				tried[name], names = true, names+name
			}
		})
		nodes[names], s.at = n, names+": "
		n.do("check -> none")
		n.do("listen -> none")
		n.do("until subscription -> up")
		n.do("acquire " + names + " mine -> granted")
	}
	s.do("CLIENT KILL TYPE normal SKIPME yes")
	s.do("CLIENT KILL TYPE pubsub")
	for names, n := range nodes {
		s.at = names + ": "
		require.Equal(t, names+": goes down, and up", !n.ups.next() && n.ups.next(), true)
		n.do("until extend " + names + " mine -> granted")
	}
	for _, line := range logged.drain() {
		t.Error("logged: ", line)
	}
	if optionsWithNewerTypes == nil {
		return // An intermediate go-redis has options that only newest_test.go can set.
	}
	for field := range reflect.TypeFor[redis.Options]().Fields() {
		if field.IsExported() && !tried[field.Name] {
			t.Errorf("go-redis has a new option %s: may the node's own connections have it?", field.Name)
		}
	}
}
