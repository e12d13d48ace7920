package doctorcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis"
)

// maxScanPages limits the search for other namespaces, so that the doctor stays quick on a large database.
const maxScanPages = 100

// findOverlappingNamespaces returns the other namespaces on a server whose locks may have the same keys as ours.
// A namespace in use has an epoch. The search is best effort, so it ignores errors.
func findOverlappingNamespaces(ctx context.Context, client *redis.Client, keys keyspace.Space) []string {
	keyPrefix := keys.Key("")
	found := slices.Concat(findShorterNamespaces(ctx, client, keyPrefix), findLongerNamespaces(ctx, client, keys))
	found = slices.DeleteFunc(found, func(namespace string) bool { return namespace == string(keys.Namespace) })
	slices.Sort(found)
	return slices.Compact(found)
}

// findShorterNamespaces returns the namespaces in use with which keyPrefix begins. They include the default one.
func findShorterNamespaces(ctx context.Context, client *redis.Client, keyPrefix string) (found []string) {
	// All keys at once would take memory with the square of the prefix's length, for each node.
	const keysAtOnce = 128
	for first := 0; first <= len(keyPrefix); first += keysAtOnce {
		pipe := client.Pipeline()
		var epochCounts []*redis.IntCmd
		for length := first; length < first+keysAtOnce && length <= len(keyPrefix); length++ {
			namespace := keyspace.Namespace(keyPrefix[:length])
			epochCounts = append(epochCounts, pipe.Exists(ctx, namespace.Qualify(keyspace.Epoch)))
		}
		_, err := goredis.ExecPipeline(ctx, pipe)
		for i, count := range epochCounts {
			if count.Val() > 0 {
				found = append(found, keyPrefix[:first+i])
			}
		}
		if !nodeerror.ServerReplied(err) {
			break // Each further pipeline could take another timeout.
		}
	}
	return found
}

// findLongerNamespaces returns the namespaces in use that begin like the keys of our locks.
func findLongerNamespaces(ctx context.Context, client *redis.Client, keys keyspace.Space) (found []string) {
	var cursor uint64
	for range maxScanPages {
		var epochKeys []string
		epochKeys, cursor = client.Scan(ctx, cursor, keys.Pattern("")+keyspace.Epoch, 1000).Val()
		for _, key := range epochKeys {
			found = append(found, strings.TrimSuffix(key, keyspace.Epoch))
		}
		if cursor == 0 {
			break
		}
	}
	return found
}

// checkOtherNamespaces warns of each other namespace whose clients may lock the same keys.
func (r *fleetReport) checkOtherNamespaces() {
	var others []string
	for _, n := range r.Nodes {
		others = append(others, n.OtherNamespaces...)
	}
	slices.Sort(others)
	for _, other := range slices.Compact(others) {
		r.addFleetFinding(warning, "the nodes also serve clients %s. Mutual exclusion holds between those clients "+
			"and clients %s when they lock the same key, but the restart guard and fencing token order do not apply across "+
			"namespaces. Use the same namespace for all clients that share a lock (see "+
			"docs/operations.md#moving-into-a-namespace)",
			describeNamespace(other), describeNamespace(string(r.namespace)))
	}
}

func describeNamespace(namespace string) string {
	if namespace == "" {
		return "without a namespace"
	}
	return fmt.Sprintf("with the namespace %q", namespace)
}

// initCommand returns the command line of "redlock init" for the fleet that is examined.
func (r *fleetReport) initCommand() string { return "redlock init" + r.namespace.Flag() }

// maxTTLCommand returns the command line of "redlock max-ttl" for the fleet that is examined.
func (r *fleetReport) maxTTLCommand() string { return "redlock max-ttl" + r.namespace.Flag() }
