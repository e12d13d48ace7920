package address

import (
	"errors"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
)

const (
	// poolSize is small, because only one connection is in use at a time. The others replace it while a call hangs.
	poolSize = 4
	// timeoutsPerDial is two, because a dial with TLS takes three round trips, and a node timeout allows for two.
	timeoutsPerDial = 2
	// defaultDialTimeout is that of go-redis.
	defaultDialTimeout = 5 * time.Second
)

// ParseOptions reads one address as the options of a go-redis client. node.ParseURL documents it.
func ParseOptions(text string) (*redis.Options, error) {
	a, err := Parse(text)
	if err != nil {
		return nil, err
	}
	switch {
	case a.Topology == Sentinel:
		return nil, errors.New("redis.Options cannot represent a Sentinel deployment: pass the URL to redlock.Open, " +
			"or use redis.NewFailoverClient")
	case a.Topology == Cluster, a.HashSlot != nil:
		return nil, errors.New("redis.Options cannot represent a cluster: pass the URL to redlock.Open, " +
			"or a redis.ClusterClient to redlock.NewCluster")
	case a.Groups > 1:
		return nil, errors.New("redis.Options cannot represent the groups option: pass the URLs to groups.Open, " +
			"or remove the option and use groups.New")
	case a.Namespace != "":
		return nil, errors.New("redis.Options cannot represent the namespace option: pass the URL to redlock.Open, " +
			"or remove the option and use redlock.WithNamespace")
	case a.Guard != "":
		return nil, errors.New("redis.Options cannot represent the guard option: pass the URL to redlock.Open, " +
			"or remove the option and use redlock.WithoutRestartGuard, " +
			"redlock.WithWitnessGuard or redlock.WithBestEffort")
	}
	if err := a.checkTLSFiles(); err != nil {
		return nil, err
	}
	options := a.Options()
	d := &dialer{address: a, options: options}
	if a.tls != nil {
		// The authorities are also in the options, for a caller who uses TLSConfig without the dialer.
		d.initialRoots, err = a.tls.readAuthorities()
		options.TLSConfig.RootCAs = d.initialRoots
	}
	if a.loginIfAsked.password != "" || a.tls != nil && (a.tls.caFile != "" || a.tls.skipHost) {
		options.Dialer = d.dial
	}
	return options, err
}

// Options returns the options of go-redis that say the same as the address, as far as they can without a Dialer.
func (a *Address) Options() *redis.Options {
	options := *a.tuning
	options.Network = a.network
	options.Addr = a.endpoints[0]
	options.DB = a.db
	options.Username = a.login.user
	options.Password = a.login.password
	if a.needsStandInPassword {
		options.Password = "nopass" // A user without a password accepts any, and go-redis then logs in.
	}
	if a.tls == nil {
		return &options
	}
	options.TLSConfig = a.tls.config()
	// Behind Sentinel and in a cluster the name stays empty, so that crypto/tls takes it from each host that is dialled.
	if options.TLSConfig.ServerName == "" && a.Topology == Standalone {
		options.TLSConfig.ServerName, _, _ = net.SplitHostPort(options.Addr)
	}
	return &options
}

// NewClient returns a client that never repeats a command, and gives up on each after timeout. Its
// options have a Username only if that cannot be a password. The address must be that of one node; see [Fleets].
func (a *Address) NewClient(timeout time.Duration) *redis.Client {
	return a.newClient(timeout, timeoutsPerDial*timeout)
}

func (a *Address) lockerDialTimeout(timeout time.Duration) time.Duration {
	dialTimeout := defaultDialTimeout
	if a.tuning.DialTimeout > 0 {
		dialTimeout = a.tuning.DialTimeout
	}
	return max(dialTimeout, timeoutsPerDial*timeout)
}

func (a *Address) newClient(timeout, dialTimeout time.Duration) *redis.Client {
	if a.Topology == Cluster {
		return a.cluster(timeout, dialTimeout).NewSlotClient(a.HashSlot.Number)
	}
	options := a.tunedOptions(timeout, dialTimeout)
	d := &dialer{address: a, options: options}
	if a.Topology == Sentinel {
		return a.newFailoverClient(options, d)
	}
	options.Dialer = driver.WithoutDialErrors(d.dial)
	return redis.NewClient(options)
}

// tunedOptions is [Address.Options] without the features of go-redis that this library provides itself.
func (a *Address) tunedOptions(timeout, dialTimeout time.Duration) *redis.Options {
	options := a.Options()
	if options.Password == "" && !neweroptions.AuthEmptyPassword(options) {
		options.Username = ""
	}
	// go-redis must not retry, because this library repeats requests itself and keeps them in order.
	options.MaxRetries = -1
	options.DialerRetries = 1
	options.DialTimeout = dialTimeout
	options.ReadTimeout = timeout
	options.WriteTimeout = timeout
	options.ContextTimeoutEnabled = true
	// With RESP3, go-redis checks for pushed messages before each batch, which costs two system calls.
	options.Protocol = 2
	options.PoolSize = poolSize
	options.MaxActiveConns = 0
	// With a minimum of idle connections a client dials as soon as it is made. That would race with package cluster,
	// which replaces the Dialer of a new client.
	options.MinIdleConns = 0
	neweroptions.ClearPipelineMinIdleConns(options)
	options.MaintNotificationsConfig = neweroptions.NoMaintNotifications()
	// CLIENT SETINFO needs a permission that few users have, and the server logs each refusal.
	options.DisableIdentity = true
	return options
}
