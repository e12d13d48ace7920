package maintenance

import (
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/redlocktest"
)

// Deployment is the running servers of an Event.
type Deployment struct {
	// URL is the address for redlock.Open.
	URL string
	// NewClient returns a go-redis client for the topology, with default options. The caller must close it.
	NewClient func() redis.UniversalClient
	// Close stops all servers.
	Close func()

	// Only the field that matches the event's Topology is set.
	Fleet   *redlocktest.Fleet
	Group   *sentineltest.Group
	Cluster *redlocktest.Cluster
}

const defaultNodeTimeout = 15 * time.Second

// clusterDefaults restores the Redis defaults that redlocktest overrides to speed up tests.
var clusterDefaults = []string{
	"cluster-require-full-coverage yes",
	"cluster-replica-validity-factor 10",
	"repl-diskless-sync-delay 5",
	"repl-ping-replica-period 10",
}

func deployStandalone(settings []string) (*Deployment, error) {
	fleet, err := redlocktest.Start(1, redlocktest.Processes(), redlocktest.Persist(redlocktest.Everysec), asArgs(settings))
	if err != nil {
		return nil, err
	}
	return &Deployment{
		URL:       fleet.Node(0).URL(),
		NewClient: func() redis.UniversalClient { return redis.NewClient(fleet.Node(0).Options()) },
		Close:     fleet.Close,
		Fleet:     fleet,
	}, nil
}

func deploySentinel(settings []string) (*Deployment, error) {
	group, err := sentineltest.StartGroup(sentineltest.Config{Replicas: 2, Settings: settings})
	if err != nil {
		return nil, err
	}
	return &Deployment{
		URL:       group.URL(),
		NewClient: func() redis.UniversalClient { return redis.NewFailoverClient(group.FailoverOptions()) },
		Close:     group.Close,
		Group:     group,
	}, nil
}

func deployCluster(settings []string) (*Deployment, error) {
	cluster, err := redlocktest.StartCluster(3,
		redlocktest.ClusterReplicas(1),
		redlocktest.ClusterNodeTimeout(defaultNodeTimeout),
		redlocktest.Persist(redlocktest.Everysec),
		asArgs(slices.Concat(clusterDefaults, settings)),
	)
	if err != nil {
		return nil, err
	}
	return &Deployment{
		URL:       cluster.URL(),
		NewClient: func() redis.UniversalClient { return redis.NewClusterClient(cluster.Options()) },
		Close:     cluster.Close,
		Cluster:   cluster,
	}, nil
}

// asArgs turns lines of a configuration file into arguments of redis-server.
func asArgs(settings []string) redlocktest.Option {
	var args []string
	for _, setting := range settings {
		args = append(args, strings.Fields("--"+setting)...)
	}
	return redlocktest.Args(args...)
}
