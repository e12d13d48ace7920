package redlock

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/node"
)

// ClusterOptions say how [NewCluster] uses a Redis Cluster. The zero value is right for most.
type ClusterOptions struct {
	// Voters is the number of hash slots that are the nodes; the default is 3. With 5, on a cluster of five
	// masters or more, two masters may fail. A cluster with fewer than three masters needs 1, with which a
	// failover can give one lock to two clients. All clients must use the same number.
	Voters int
	// ClusterNodeTimeout is the cluster-node-timeout of the servers, on which the length of a quarantine
	// depends. If it is 0, the servers are asked with CONFIG GET, which most services forbid. A value that
	// is too low is not safe. One that is too high only prolongs quarantines, unless the client has ClusterSlots.
	ClusterNodeTimeout time.Duration
}

// NewCluster makes a Locker whose nodes are hash slots of one Redis Cluster. The hash slots are fixed, and lie on
// different masters if the cluster is split evenly. Every kind of lock works, with the restart guard and with
// fencing tokens. After a restart, a failover or a move, a hash slot grants no locks for the MaxTTL, 10 s by
// default. The others go on meanwhile. docs/safety.md says what is promised on a cluster.
//
// For that the Locker asks every server of the cluster whether it still has the hash slot. If one does not answer,
// or the client has ClusterSlots, the hash slot first waits for a replaced master to stop, and may refuse renewals.
// That takes one and a half times the cluster-node-timeout, plus 2 s: 24.5 s by default.
//
// The Locker makes its own connections, with the addresses, TLS, credentials, Dialer, OnConnect, NewClient and
// ClusterSlots of the client's options. It neither uses nor closes the client, whose hooks do not run, and
// neither do those of OnNewNode. Hooks that the option NewClient adds do, so add a DialHook there. NewCluster logs
// a warning if the client's hooks add a key prefix that [WithNamespace] lacks.
//
// The voters have keys of their own, so they do not exclude redsync, redislock, or a Locker that [New] makes of the
// same client. To move a running program to them, follow docs/migration.md.
//
// With [WithBestEffort] there are no voters. The cluster is one node as in New, the key of a lock is its name, and
// requests go through the client.
//
// NewCluster returns the errors of New. It also returns [ErrConfig] if too few masters have all hash slots, or if
// the cluster does not tell its cluster-node-timeout.
func NewCluster(client *redis.ClusterClient, clusterOptions ClusterOptions, opts ...Option) (*Locker, error) {
	s, faults := resolveOptions(opts)
	if s.BestEffort {
		return newOnWholeCluster(client, clusterOptions, s, faults)
	}
	return newWithVoters(client, clusterOptions, s, faults)
}

// newOnWholeCluster makes a best-effort Locker whose only node is a cluster. faults are those of the options.
func newOnWholeCluster(client redis.UniversalClient, clusterOptions ClusterOptions, s settings.Locker, faults []error) (*Locker, error) {
	faults = append(faults, checkClusterClient(userclient.Unwrap(client).(*redis.ClusterClient))...)
	if clusterOptions.Voters != 0 || s.Group.Count > 1 {
		faults = append(faults, errors.New("best-effort mode treats a cluster as a single node and uses lock names as keys: "+
			"do not set Voters or use groups"))
	}
	if err := errs.Config(append(faults, s.CheckNodeNames(1)...)); err != nil {
		return nil, err
	}
	review := clientReview{settings: &s}
	if err := review.checkNode(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	l, err := newLocker(s, 1, func(_ int, options node.Options) (*node.Redis, node.Node) {
		n := node.New(client, options)
		return n, n
	})
	return review.logWarnings(l, err)
}

// newWithVoters makes a Locker whose nodes are hash slots. faults are those of the options.
func newWithVoters(client *redis.ClusterClient, clusterOptions ClusterOptions, s settings.Locker, faults []error) (*Locker, error) {
	faults = append(faults, checkClusterClient(client)...)
	voters, err := cluster.Voters(clusterOptions.Voters, s.Group.Index, s.Group.Count, clusterOptions.ClusterNodeTimeout)
	if err != nil {
		faults = append(faults, err)
	} else {
		faults = append(faults, s.CheckNodeNames(len(voters))...)
	}
	faults = append(faults, checkNamespaceOfCluster(&s)...)
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	review := clientReview{settings: &s, hasVoters: true}
	if err := review.checkVoters(client); err != nil {
		return nil, errs.Config([]error{err})
	}
	servers := cluster.FromOptions(client.Options(), s.NodeTimeout, s.SkipsHooks)
	l, err := newLockerWithOwnClients(s, len(voters), func(i int, options node.Options) (*node.Redis, io.Closer) {
		slotClient, slot := servers.NewVoter(voters[i])
		return node.NewClient(goredis.NewInSlot(slotClient, slot, s.NodeTimeout), options), slotClient
	})
	return review.logWarnings(l, err)
}

// checkClusterClient refuses a client that cannot reach any server.
func checkClusterClient(client *redis.ClusterClient) []error {
	switch {
	case client == nil:
		return []error{errors.New("the client is nil")}
	case len(client.Options().Addrs) == 0 && client.Options().ClusterSlots == nil:
		return []error{errors.New("the client has no Addrs: set Addrs to the host:port of at least one cluster server")}
	}
	return nil
}

// checkNamespaceOfCluster refuses a namespace that would decide the hash slot of the keys, instead of each node's tag.
func checkNamespaceOfCluster(s *settings.Locker) []error {
	if !strings.Contains(string(s.Keys.Namespace), "{") {
		return nil
	}
	return []error{fmt.Errorf("the namespace %q contains a {, which would map all nodes to the same hash slot: remove the braces",
		s.Keys.Namespace)}
}
