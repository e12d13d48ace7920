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

// renameAdvice is for a skipped hook that no namespace can replace.
const renameAdvice = "pass a client without that hook, and change your lock names in the same way if other clients apply the hook to their locks"

// clientReview checks the application's go-redis clients for a constructor. Its check methods return an error if the
// Locker must not use a client. They collect lesser problems as warnings, and record a hook's key prefix in the settings.
type clientReview struct {
	settings *settings.Locker
	// hasVoters is true for cluster voters, whose namespace cannot contain a hash tag.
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
	if err := userclient.CheckHookFields(inner); err != nil {
		return err
	}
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
	return r.compareKeys(single.Key, pipelined.Key)
}

// checkBypassed reviews a ClusterClient from which the Locker takes only the options, and whose hooks it therefore skips.
func (r *clientReview) checkBypassed(client *redis.ClusterClient) error {
	if err := userclient.CheckHookFields(client); err != nil {
		return err
	}
	lockerKey, err := r.checkServerClients(client)
	if err != nil {
		return err
	}
	hookedKey := r.probeCommand(client).Key
	if hookedKey == userclient.SampleKey || hookedKey == lockerKey {
		return nil // The ClusterClient changes no keys, or the option NewClient adds the same hook.
	}
	return r.checkSkippedHook(hookedKey)
}

// checkServerClients reviews the hooks that the option NewClient adds, and returns what the Locker's sample key becomes.
func (r *clientReview) checkServerClients(client *redis.ClusterClient) (lockerKey string, err error) {
	const skipsHooks = false
	server := cluster.FromOptions(client.Options(), r.settings.NodeTimeout, skipsHooks).NewSlotClient(0)
	defer server.Close()
	if err := userclient.CheckHookFields(server); err != nil {
		return "", err
	}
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
	return pipelined.Key, r.compareKeys(single.Key, pipelined.Key)
}

// probe returns the effect of the hooks on a single command, as redsync sends it, and on the Locker's pipelines.
func (r *clientReview) probe(client redis.UniversalClient) (single, pipelined userclient.Probe) {
	single = r.probeCommand(client)
	if r.settings.SkipsHooks {
		return single, userclient.Probe{Key: userclient.SampleKey}
	}
	pipelined = userclient.ProbePipeline(client, r.settings.NodeTimeout, userclient.SampleKey)
	if pipelined.Panic != nil {
		pipelined.Panic = userclient.ProbePipeline(client, r.settings.NodeTimeout, r.sampleKeyInNamespace()).Panic
	}
	return single, pipelined
}

// sampleKeyInNamespace returns a key for probing a hook that may only reject keys without the application's prefix. It
// omits the key prefix, because the library's own records have only the namespace.
func (r *clientReview) sampleKeyInNamespace() string {
	return string(r.settings.Keys.Namespace) + userclient.SampleKey
}

// probeCommand warns if a hook panics. That is no reason to refuse the client: the hook may only trace requests, and no
// Locker can apply it, so all Lockers use the same keys.
func (r *clientReview) probeCommand(client redis.UniversalClient) userclient.Probe {
	single := userclient.ProbeCommand(client, r.settings.NodeTimeout, userclient.SampleKey)
	if single.Panic != nil {
		single.Panic = userclient.ProbeCommand(client, r.settings.NodeTimeout, r.sampleKeyInNamespace()).Panic
	}
	if single.Panic != nil && !r.settings.SkipsHooks {
		r.warn(fmt.Errorf("%w: the Locker does not apply that hook to its keys, so if the hook adds a key prefix, "+
			"add the same prefix to your lock names", single.Panic))
	}
	return single
}

// compareKeys returns an error if the hooks change the application's keys in a way that the Locker's keys lack. Its
// arguments are what the sample key becomes for each.
func (r *clientReview) compareKeys(hookedKey, lockerKey string) error {
	if hookedKey == userclient.SampleKey {
		return nil
	}
	lockerPrefix, isPrefixed := strings.CutSuffix(lockerKey, userclient.SampleKey)
	if hookedKey == lockerKey {
		if isPrefixed {
			r.settings.Keys.HookPrefix = lockerPrefix
		}
		return nil
	}
	// A namespace comes after the prefix of the hooks that the Locker runs, so it can only replace what follows that prefix.
	if rest, found := strings.CutPrefix(hookedKey, lockerPrefix); found {
		return r.checkSkippedHook(rest)
	}
	return skippedHookError(hookedKey, renameAdvice)
}

// checkSkippedHook returns an error unless the namespace replaces a skipped hook that turns the sample key into hookedKey.
func (r *clientReview) checkSkippedHook(hookedKey string) error {
	prefix, isPrefixed := strings.CutSuffix(hookedKey, userclient.SampleKey)
	switch {
	case !isPrefixed, r.hasVoters && strings.Contains(prefix, "{"):
		return skippedHookError(hookedKey, renameAdvice)
	case !strings.HasPrefix(string(r.settings.Keys.Namespace), prefix):
		return skippedHookError(hookedKey, r.namespaceAdvice(prefix))
	}
	return nil
}

func skippedHookError(hookedKey, advice string) error {
	return fmt.Errorf("a hook rewrites the key %q to %q, but not for this Locker, "+
		"so a client that applies the hook could hold the same lock: %s", userclient.SampleKey, hookedKey, advice)
}

// namespaceAdvice guards against two more ways to get two holders: a Locker that runs the hook would have the prefix twice,
// and a rolling deployment would mix old and new keys.
func (r *clientReview) namespaceAdvice(prefix string) string {
	keys := r.settings.Keys
	advice := fmt.Sprintf("use WithNamespace(%q) only for the Lockers that skip the hook, after stopping any that run without the prefix",
		prefix+string(keys.Namespace))
	if strings.HasPrefix(keys.Prefix, prefix) {
		advice += fmt.Sprintf(", and remove %q from WithKeyPrefix", prefix)
	}
	return advice + "; if no client applies the hook to its locks, you can instead pass a client without that hook"
}

// warn records a problem, unless another client has had the same problem.
func (r *clientReview) warn(problem error) {
	if !slices.Contains(r.warnings, problem.Error()) {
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
