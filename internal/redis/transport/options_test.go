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

type noopLimiter struct{}

func (noopLimiter) Allow() error       { return nil }
func (noopLimiter) ReportResult(error) {}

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

// clientOptions returns a test value for every go-redis option, together with the options that it depends on.
func clientOptions() []fields {
	all := slices.Clone(optionsWithNewerTypes)
	for name, value := range (fields{
		"Network": "tcp4", "NodeAddress": "elsewhere:1", "ClientName": "app", "Protocol": 3, "DB": 3, "Limiter": noopLimiter{},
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
		"StreamingCredentialsProvider": &credentialsProvider{password: "secret"},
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

// With any option set on the application's client, the node connects, votes, subscribes and reconnects, and go-redis
// logs nothing.
func TestEveryOptionOfTheClient(t *testing.T) {
	f := newRealFixture(t)
	f.run("ACL SETUSER app on >secret ~* &* +@all")
	f.run("ACL SETUSER open on nopass ~* &* +@all")
	goRedisLog.drain()
	// TLS has its own tests. An OTelRecorder only observes, like the global recorder.
	tried := map[string]bool{"Addr": true, "TLSConfig": true, "OTelRecorder": true}
	nodes := make(map[string]*nodeFixture)
	for _, set := range clientOptions() {
		if !set.existInGoRedis() {
			continue
		}
		var names string
		n := f.newNode("", func(o *redis.Options) {
			for name, value := range set {
				field := reflect.ValueOf(o).Elem().FieldByName(name)
				field.Set(reflect.ValueOf(value).Convert(field.Type()))
				tried[name] = true
				names += name
			}
		})
		nodes[names] = n
		f.failurePrefix = names + ": "
		n.run("check -> none")
		n.run("listen -> none")
		n.run("until subscription -> up")
		n.run("acquire " + names + " mine -> granted")
	}
	f.run("CLIENT KILL TYPE normal SKIPME yes")
	f.run("CLIENT KILL TYPE pubsub")
	for names, n := range nodes {
		f.failurePrefix = names + ": "
		require.Equal(t, names+": the subscription drops and recovers", !n.subscriptionStates.waitForNext() && n.subscriptionStates.waitForNext(), true)
		n.run("until extend " + names + " mine -> granted")
	}
	for _, line := range goRedisLog.drain() {
		t.Error("logged: ", line)
	}
	if optionsWithNewerTypes == nil {
		return // An intermediate go-redis has options that only newest_test.go can set.
	}
	for field := range reflect.TypeFor[redis.Options]().Fields() {
		if field.IsExported() && !tried[field.Name] {
			t.Errorf("go-redis has a new option %s: check whether the node's own connections should inherit it", field.Name)
		}
	}
}
