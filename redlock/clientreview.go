package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

var errHooksUnavoidable = errors.New("WithoutHooks requires dedicated connections, which the Locker cannot create from this type of client: " +
	"pass the underlying *redis.Client if there is one (node.Unwrap), or omit the option and pass a client without hooks")

var errWrappedClient = errors.New("requests use the connection pool and hooks of a wrapped client, " +
	"so pool exhaustion can cause lost locks, waiters must poll, and health checks of idle nodes are traced: " +
	"pass the underlying *redis.Client")

// clientReview checks the application's go-redis clients for a constructor. Its check methods return an error if the
// Locker must not use a client. They collect lesser problems as warnings, and record a hook's key prefix in the settings.
type clientReview struct {
	settings *settings.Locker
	// hasVoters is true for cluster voters, which exclude no other library regardless of their prefix.
	hasVoters bool
	warnings  []string
}

// checkNode reviews a client that serves as one node.
func (r *clientReview) checkNode(client redis.UniversalClient) error {
	_, hasOwnConnections := client.(*redis.Client)
	if r.settings.SkipsHooks && !hasOwnConnections {
		return errHooksUnavoidable
	}
	inner := userclient.Unwrap(client)
	single, pipelined := r.probe(inner)
	crash := pipelined.Panic
	if _, isPlain := inner.(*redis.Client); isPlain && !hasOwnConnections {
		r.warn(errWrappedClient)
		if single.Panic != nil {
			// The client's pool sends single commands only to set up connections, and the hook may ignore those.
			crash = cmp.Or(crash, userclient.PanicOnSetup(inner, r.settings.NodeTimeout))
		}
	}
	switch {
	case crash != nil && hasOwnConnections:
		return fmt.Errorf("%w: use WithoutHooks", crash)
	case crash != nil:
		return fmt.Errorf("%w: pass a client without that hook, or pass an unwrapped *redis.Client and use WithoutHooks", crash)
	}
	return r.reportMismatch(r.compareKeys(single, pipelined.Key, pipelineAdvice))
}

// checkBehindSentinel reviews a client from redis.NewFailoverClusterClient, whose hooks the Locker skips. It does so
// with or without WithoutHooks, so a dropped prefix is never an error.
func (r *clientReview) checkBehindSentinel(client *redis.ClusterClient) error {
	lockerKey, err := r.checkServerClients(client)
	if err != nil {
		return err
	}
	r.warn(r.compareKeys(r.probeCommand(client), lockerKey, "pass a redis.NewFailoverClient, and do not use WithoutHooks"))
	return nil
}

// checkVoters reviews the client of cluster voters, which skip its hooks. All voters do so, with or without WithoutHooks,
// so a dropped prefix is never an error.
func (r *clientReview) checkVoters(client *redis.ClusterClient) error {
	lockerKey, err := r.checkServerClients(client)
	if err != nil {
		return err
	}
	r.warn(r.compareKeys(r.probeCommand(client), lockerKey, "use WithNamespace to separate applications"))
	return nil
}

// checkServerClients reviews the hooks that the option NewClient adds, and returns what the Locker's sample key becomes.
func (r *clientReview) checkServerClients(client *redis.ClusterClient) (lockerKey string, err error) {
	const skipsHooks = false
	server := cluster.FromOptions(client.Options(), r.settings.NodeTimeout, skipsHooks).NewSlotClient(0)
	defer server.Close()
	single, pipelined := r.probe(server)
	crash := pipelined.Panic
	if single.Panic != nil && !r.settings.SkipsHooks {
		// The Locker sends single commands only to discover the topology, and the hook may ignore those.
		timeout := r.settings.NodeTimeout
		crash = cmp.Or(crash, userclient.PanicOnSetup(server, timeout), userclient.PanicOnDiscovery(server, timeout))
	}
	if crash != nil {
		return "", fmt.Errorf("%w: use WithoutHooks", crash)
	}
	return pipelined.Key, r.reportMismatch(r.compareKeys(single, pipelined.Key, pipelineAdvice))
}

// probe returns the effect of the hooks on a single command, as redsync sends it, and on the Locker's pipelines.
func (r *clientReview) probe(client redis.UniversalClient) (single, pipelined userclient.Probe) {
	single = r.probeCommand(client)
	if r.settings.SkipsHooks {
		return single, userclient.Probe{Key: userclient.SampleKey}
	}
	pipelined = userclient.ProbePipeline(client, r.settings.NodeTimeout)
	if pipelined.Panic != nil {
		pipelined.Panic = userclient.PanicOnPipelinedKey(client, r.settings.NodeTimeout, r.sampleKeyInNamespace())
	}
	return single, pipelined
}

// sampleKeyInNamespace returns a key for probing a hook that may only reject keys without the application's prefix. It
// omits the key prefix, because the library's own records have only the namespace.
func (r *clientReview) sampleKeyInNamespace() string {
	return string(r.settings.Keys.Namespace) + userclient.SampleKey
}

// probeCommand warns if the result may be incomplete. Every reviewed client passes through it.
func (r *clientReview) probeCommand(client redis.UniversalClient) userclient.Probe {
	r.warn(userclient.CheckFields(client))
	single := userclient.ProbeCommand(client, r.settings.NodeTimeout)
	if single.Panic != nil {
		single.Panic = userclient.PanicOnKey(client, r.settings.NodeTimeout, r.sampleKeyInNamespace())
	}
	if single.Panic != nil && !r.settings.SkipsHooks {
		r.warn(fmt.Errorf("%w: the Locker does not apply that hook to its keys, so if the hook adds a key prefix, "+
			"add the same prefix to your lock names", single.Panic))
	}
	return single
}

const pipelineAdvice = "make the hook rewrite keys in pipelines too, and do not use WithoutHooks"

// compareKeys returns an error if the hooks change the keys of single commands, but not the Locker's keys. advice applies
// to a change that is not a prefix.
func (r *clientReview) compareKeys(single userclient.Probe, lockerKey, advice string) error {
	if single.Key == userclient.SampleKey {
		return nil
	}
	keys := &r.settings.Keys
	prefix, isPrefixed := strings.CutSuffix(single.Key, userclient.SampleKey)
	if single.Key == lockerKey {
		if isPrefixed {
			keys.HookPrefix = prefix
		}
		return nil
	}
	if isPrefixed {
		if strings.HasPrefix(string(keys.Namespace), prefix) {
			return nil
		}
		advice = fmt.Sprintf("use WithNamespace(%q), after stopping any Lockers that run without the prefix", prefix+string(keys.Namespace))
		if strings.HasPrefix(keys.Prefix, prefix) {
			advice += fmt.Sprintf(", and remove %q from WithKeyPrefix", prefix)
		}
	}
	consequence := "so the Locker's locks are not mutually exclusive with locks acquired by clients that use the hook"
	if r.hasVoters {
		consequence = "so the Locker's locks are not isolated from other applications' locks"
	}
	return fmt.Errorf("a hook rewrites the key %q to %q, but not for this Locker, %s: %s",
		userclient.SampleKey, single.Key, consequence, advice)
}

// reportMismatch returns the result of compareKeys with WithoutHooks, and otherwise turns it into a warning. Identically
// configured Lockers still exclude each other, so an application that has no other locks must keep working.
func (r *clientReview) reportMismatch(mismatch error) error {
	if r.settings.SkipsHooks {
		return mismatch
	}
	r.warn(mismatch)
	return nil
}

// warn records a problem, unless it is nil or another client has had the same problem.
func (r *clientReview) warn(problem error) {
	if problem != nil && !slices.Contains(r.warnings, problem.Error()) {
		r.warnings = append(r.warnings, problem.Error())
	}
}

// logWarnings passes on the results of a constructor, and logs the warnings if it has succeeded.
func (r *clientReview) logWarnings(l *Locker, err error) (*Locker, error) {
	if err != nil || len(r.warnings) == 0 {
		return l, err
	}
	events := &l.group().Settings.Events
	for _, warning := range r.warnings {
		events.Logger.Warn("redlock: " + warning)
	}
	events.FlushLog()
	return l, nil
}
