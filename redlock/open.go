package redlock

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
)

// Open creates a Locker from a list of addresses, each of which identifies an independent master or a Redis Cluster. It
// creates its own clients, which are closed by [Locker.Close]. Addresses can have the following forms, where the rediss
// scheme enables TLS:
//
//	redis://user:password@host:6379/0
//	rediss://user:password@host:6379/0
//	unix:///path?db=0
//	redis+sentinel://user:password@host:26379/NAME/0?addr=other:26379
//	redis+cluster://user:password@host:6379?addr=other:6379
//	host:6380,password=…,ssl=True,abortConnect=False
//
// A single cluster address provides all of the Locker's nodes, as in [NewCluster]. Open also accepts schemes and
// options used by other client libraries, such as valkey:// and ?ssl=true; see the [address reference]. Use
// [SplitNodes] to parse the list from a single string, such as an environment variable.
//
// Query parameters select a namespace, the mode of the restart guard, and the PEM files for TLS; the address reference
// lists them. Use package groups for addresses with a ?groups= parameter. To use a custom [crypto/tls.Config], create
// the go-redis clients yourself and pass them to [New].
//
// Open returns [ErrConfig] if an address is invalid or has an empty host, and otherwise the same errors as New. Error
// messages never include passwords. The list is limited to 1,000 addresses and 1 MiB, and may name up to 5,000 hosts,
// including Sentinels and cluster seeds. Each address may have up to 100 options.
//
// [address reference]: https://github.com/quorumlock/redlock/blob/main/docs/reference.md#addresses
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
	return newLockerWithOwnClients(s, len(nodes), func(i int, options nodeapi.Options) (nodeapi.Node, io.Closer) {
		return redisnode.At(nodes[i], options)
	})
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
	s settings.Locker, nodeCount int, newNode func(i int, options nodeapi.Options) (nodeapi.Node, io.Closer),
) (*Locker, error) {
	var clients []io.Closer
	l, err := newLocker(s, nodeCount, func(i int, options nodeapi.Options) nodeapi.Node {
		n, client := newNode(i, options)
		clients = append(clients, client)
		return n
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
			"namespace %s in the URLs conflicts with %s from WithNamespace or --namespace: remove one of them",
			excerpt.Quote(inAddresses), excerpt.Quote(inOptions)))
	}
	return resolveOptions(append(slices.Clip(opts), WithNamespace(inAddresses)))
}
