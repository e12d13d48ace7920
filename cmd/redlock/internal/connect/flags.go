// Package connect gives subcommands their connection to the nodes.
//
// A subcommand embeds [Flags] to get --nodes and the related flags. From these it can open ordinary Lockers
// ([Flags.Open]), or Lockers that only read and delete locks ([Flags.OpenUnguarded]). It gets one for each group,
// and without ?groups= there is one group. For commands that the library does not send, [Flags.Fleets] lists the
// nodes of each group, and [Ask] gives a plain Redis client for each.
package connect

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// LockTimeout is the longest node timeout that the library chooses by default for acquiring locks.
	LockTimeout = 250 * time.Millisecond
	// DiagnosticTimeout is the default node timeout for checks that should also reach a slow node.
	DiagnosticTimeout = time.Second
	// DefaultMaxTTL is the MaxTTL that new nodes get from a Locker with the library's default TTL. A quarantine
	// lasts at least a MaxTTL.
	DefaultMaxTTL = 10 * time.Second
)

// Flags are the flags that select the nodes on which a subcommand works.
type Flags struct {
	Nodes       NodeList      `placeholder:"URL" env:"REDLOCK_NODES" group:"Connection" help:"URLs of all masters, comma-separated or as a JSON array. Accepts redis://user:password@host:6379/0, rediss:// (TLS), unix:///path, redis+sentinel://host:26379/NAME, redis+cluster://host:6379, and connection strings such as host:6380,password=…,ssl=True. Percent-encode passwords in URLs. Other users can read passwords on the command line, so prefer the environment variable."`
	Namespace   string        `env:"REDLOCK_NAMESPACE" group:"Connection" help:"Prefix for all keys and channels, like the library's WithNamespace option (default: the ?namespace= parameter of the URLs)."`
	Prefix      string        `env:"REDLOCK_PREFIX" group:"Connection" help:"Prefix for lock names, like the library's WithKeyPrefix option."`
	NodeTimeout time.Duration `placeholder:"DUR" group:"Connection" help:"Timeout for a request to one node (default: 5% of the TTL, between 10ms and 250ms)."`
	BestEffort  Switch        `env:"REDLOCK_BEST_EFFORT" group:"Connection" help:"Use best-effort mode, for locks that only prevent duplicate work. It accepts any server, including caches and proxies, and has no quarantine or fencing tokens. A restart, failover or eviction can let two clients hold the same lock. Equivalent to ?guard=best-effort in every URL."`
	VerbatimFlag
}

// TTLFlags are the flags that set the lifetime of locks, for subcommands that acquire locks.
type TTLFlags struct {
	TTL    time.Duration `name:"ttl" default:"10s" placeholder:"DUR" group:"Lock" help:"Time until a lock expires unless it is renewed. Locks are renewed about three times per TTL (default: ${default})."`
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" group:"Lock" help:"Maximum TTL to request (default: no limit). If all nodes are new, this flag also sets their MaxTTL (at least 10s), which is the quarantine duration on first use and after each restart. Without this flag, a --ttl between 10s and 1m becomes the MaxTTL of the new nodes."`
}

// TTLOptions returns the library options that correspond to the flags.
func (f *TTLFlags) TTLOptions() []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(f.TTL)}
	if f.MaxTTL != 0 {
		opts = append(opts, redlock.WithMaxTTL(f.MaxTTL))
	}
	return opts
}

// Keys returns the mapping between lock names and keys. Its namespace is that of the flag --namespace, or else
// that of the URLs. [Flags.Open] fails unless these agree.
func (f *Flags) Keys() keyspace.Space {
	namespace := f.Namespace
	if namespace == "" && len(f.Nodes) > 0 {
		if first, err := address.Parse(f.Nodes[0]); err == nil {
			namespace = first.Namespace
		}
	}
	return keyspace.Space{Namespace: keyspace.Namespace(namespace), Prefix: f.Prefix}
}

// IsGuardOff reports whether the nodes are used without the restart guard: with ?guard=off, or with best effort.
func (f *Flags) IsGuardOff() bool { return address.IsGuardOff(f.addresses()) }

// Advise returns how to run another subcommand on the same fleet, such as "redlock init". It repeats --namespace
// and --best-effort, without which that subcommand would work on other keys.
func (f *Flags) Advise(subcommand string) string {
	command := "redlock " + subcommand + keyspace.Namespace(f.Namespace).Flag()
	if f.BestEffort {
		command += " --best-effort"
	}
	// An empty flag has overridden the variable, which would apply again if the flag were left out.
	if f.Namespace == "" && os.Getenv("REDLOCK_NAMESPACE") != "" {
		command += " --namespace="
	}
	if f.Prefix == "" && os.Getenv("REDLOCK_PREFIX") != "" {
		command += " --prefix="
	}
	return command
}

// Open returns a Locker for the nodes of each group, configured by opts and the flags.
func (f *Flags) Open(opts ...redlock.Option) (*groups.Groups, error) {
	if len(f.Nodes) == 0 {
		return nil, fmt.Errorf("%w: no nodes specified: pass --nodes URL,URL,… or set REDLOCK_NODES", redlock.ErrConfig)
	}
	opts = append(opts, redlock.WithNamespace(f.Namespace), redlock.WithKeyPrefix(f.Prefix))
	if f.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(f.NodeTimeout))
	}
	if f.BestEffort {
		opts = append(opts, redlock.WithBestEffort())
	}
	return groups.Open(f.Nodes, opts...)
}

// OpenUnguarded returns Lockers for reading and deleting locks only. They have no restart guard, the
// mechanism that keeps a restarted node from voting too early. They leave the guard's records on the nodes
// alone, so their TTL does not matter. They also do not notice an incomplete list of nodes, so the caller must
// call [Flags.VerifyRead].
func (f *Flags) OpenUnguarded() (*groups.Groups, error) {
	ttl := max(10*time.Second, 4*f.TimeoutOr(LockTimeout))
	return f.Open(redlock.WithTTL(ttl), redlock.WithoutRestartGuard(), redlock.WithoutFencing())
}

// TimeoutOr returns the value of --node-timeout, or defaultTimeout if that flag was not given. It has the
// library's cap, so callers may multiply it.
func (f *Flags) TimeoutOr(defaultTimeout time.Duration) time.Duration {
	return min(cmp.Or(f.NodeTimeout, defaultTimeout), protocol.MaxTimeout)
}
