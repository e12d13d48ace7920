package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/node"
)

// Open makes a Locker from addresses, each for one independent master or for a Redis Cluster:
//
//	redis://user:password@host:6379/0   rediss://… for TLS   unix:///path?db=0
//	redis+sentinel://user:password@host:26379/NAME/0?addr=other:26379
//	redis+cluster://user:password@host:6379?addr=other:6379
//	host:6380,password=…,ssl=True,abortConnect=False
//
// It also takes the schemes and options of other client libraries, such as valkey:// and ?ssl=true:
// see docs/reference.md. [SplitNodes] makes the list from one string, such as an environment variable.
// Open makes the clients, and Close closes them.
//
// One cluster is a whole fleet, as with [NewCluster]. The options ?voters=5 and ?cluster_node_timeout=15s are the
// fields of [ClusterOptions]. Addresses with the option ?groups= are for package groups.
//
// The option ?namespace=shop: is [WithNamespace]. A blank or quote at either end of it must be
// percent-encoded. It must be the same in all addresses. So must
// ?guard=off, which is [WithoutRestartGuard], for tests and development, and ?guard=best-effort, which is
// [WithBestEffort]. The option ?guard=witness is [WithWitnessGuard] for one node. Three options name files for
// TLS, which are read for each connection. You need them if the system does not know the server's certificate
// authority, or if the server asks for a client certificate:
//
//	rediss://host:6379?cacert=/etc/redis/ca.pem&cert=/etc/redis/client.pem&key=/etc/redis/client.key
//
// If you have a [crypto/tls.Config], make go-redis clients with it, and give them to [New].
// Open returns the same errors as New, and [ErrConfig] for an address that is not valid. No error shows a
// password.
func Open(urls []string, opts ...Option) (*Locker, error) {
	addresses, addressFaults := address.ParseList(urls)
	s, faults := resolveOptionsFor(addresses, opts)
	if len(urls) == 0 {
		faults = append(faults, errors.New("no nodes: pass at least one URL, such as redis://127.0.0.1:6379 "+
			"(if the URLs come from an environment variable, it is unset or empty)"))
	}
	if s.BestEffort {
		addressFaults = append(addressFaults, address.SetBestEffort(addresses)...)
	}
	nodes, err := nodesOfGroup(addresses, s.Group)
	if err != nil {
		addressFaults = append(addressFaults, err)
	}
	if len(addressFaults) == 0 {
		faults = append(faults, s.CheckNodeNames(len(nodes))...)
	}
	if slices.ContainsFunc(nodes, func(a *address.Address) bool { return a.HashSlot != nil }) {
		faults = append(faults, checkNamespaceOfCluster(&s)...)
	}
	if err := errs.Config(append(faults, addressFaults...)); err != nil {
		return nil, err
	}
	return newLockerWithOwnClients(s, len(nodes), func(i int, options node.Options) (*node.Redis, io.Closer) {
		return newNodeAt(nodes[i], options)
	})
}

// newNodeAt makes the node at an address, and returns it with the client that it uses.
func newNodeAt(a *address.Address, options node.Options) (*node.Redis, io.Closer) {
	options.Name = cmp.Or(options.Name, a.Name())
	options.Witness = options.Witness || a.Guard == address.GuardWitness
	if a.IsWholeCluster() {
		client := a.NewClusterClient(options.Timeout)
		return node.New(client, options), client
	}
	client := a.NewLockerClient(options.Timeout)
	return node.NewClient(goredis.NewInSlot(client.Client, client.HashSlot, options.Timeout), options), client
}

// nodesOfGroup returns the address of each node of a Locker.
func nodesOfGroup(addresses []*address.Address, group settings.Group) ([]*address.Address, error) {
	inAddresses := address.GroupCount(addresses)
	if inAddresses > 1 && inAddresses != group.Count {
		return nil, fmt.Errorf("?groups=%d shards locks across %d Lockers: pass the URLs to groups.Open", inAddresses, inAddresses)
	}
	return address.Fleet(addresses, group.Index, group.Count)
}

// newLockerWithOwnClients makes a Locker whose nodes each come with a client that the Locker has to close.
func newLockerWithOwnClients(
	s settings.Locker, nodeCount int, newNode func(i int, options node.Options) (*node.Redis, io.Closer),
) (*Locker, error) {
	var clients []io.Closer
	l, err := newLocker(s, nodeCount, func(i int, options node.Options) (*node.Redis, node.Node) {
		n, client := newNode(i, options)
		clients = append(clients, client)
		return n, n
	})
	if err != nil {
		for _, client := range clients {
			_ = client.Close()
		}
		return nil, err
	}
	for _, client := range clients {
		l.engine().OwnClient(client)
	}
	return l, nil
}

// resolveOptionsFor is resolveOptions with the options on which all addresses agree: the namespace, guard=off
// and guard=best-effort.
func resolveOptionsFor(addresses []*address.Address, opts []Option) (settings.Locker, []error) {
	if address.IsGuardOff(addresses) {
		opts = append(slices.Clip(opts), WithoutRestartGuard())
	}
	if address.IsBestEffort(addresses) {
		opts = append(slices.Clip(opts), WithBestEffort())
	}
	s, faults := resolveOptions(opts)
	if len(addresses) == 0 || addresses[0].Namespace == "" {
		return s, faults
	}
	inAddresses := addresses[0].Namespace
	inOptions := string(s.Keys.Namespace)
	if inOptions != "" && inOptions != inAddresses {
		return s, append(faults, fmt.Errorf(
			"namespace %q in the URLs conflicts with %q from WithNamespace or --namespace: remove one of them", inAddresses, inOptions))
	}
	return resolveOptions(append(slices.Clip(opts), WithNamespace(inAddresses)))
}
