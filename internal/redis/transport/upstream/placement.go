package upstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

var (
	errScanOfManyServers = errors.New("cannot list the keys of a cluster, Ring or proxy because they are spread " +
		"across multiple servers; to list locks on a cluster, use redlock.NewCluster without best-effort mode")
	errSetWithoutCommonTag = fmt.Errorf("%w: keys are spread across multiple servers, "+
		"so the names in a multi-lock must share a hash tag: add a common {tag}, "+
		"or acquire the locks one at a time in a fixed order", nodeerror.ErrConfig)
	errSeveralKeysBehindProxy = fmt.Errorf("%w: the server is a proxy that may spread keys across servers, "+
		"but a multi-lock or semaphore requires all its keys on one server: acquire one lock at a time, "+
		"or connect directly to a server behind the proxy",
		nodeerror.ErrConfig)
	errReadersOnOtherServer = fmt.Errorf("%w: keys are spread across multiple servers, "+
		"and the braces in this lock name would place the lock and its list of readers on different servers: "+
		"remove the braces, or begin the name with a {tag}", nodeerror.ErrConfig)
)

// Placement returns which keys of the node are on one server. With best effort, each handshake finds that out anew.
func (f *Facts) Placement() keyspace.Placement { return keyspace.Placement(f.placement.Load()) }

// describeServer asks the server of a new connection about itself, as far as the rules need it.
func (f *Facts) describeServer(ctx context.Context, conn driver.Conn) (servercheck.Description, error) {
	rules := f.Rules()
	if f.lastServerWasMiniredis.Load() {
		return servercheck.DescribeAfterMiniredis(ctx, conn, rules)
	}
	if !rules.BestEffort {
		return servercheck.Describe(ctx, conn, rules)
	}
	server, err := servercheck.DescribeForBestEffort(ctx, conn, f.space().NamespaceOnNode())
	if err == nil {
		f.placement.Store(int32(server.Placement))
		f.refusesMessages.Store(server.RefusesMessages)
	}
	return server, err
}

// adaptToProxy takes the error of a handshake. If best effort allows it, the node continues without handshakes where a
// proxy closes each connection that has one. adaptToProxy reports whether it has made that change.
func (f *Facts) adaptToProxy(err error) bool {
	if err != servercheck.ErrClosesOnInfo || !f.options.BestEffort {
		return false
	}
	if client, ok := f.client.(driver.HelloOmitter); ok {
		client.OmitHello()
	}
	f.everReplied.Store(true)
	f.AssumeProxy()
	return true
}

// checkPlacement returns an error if the script of a request would use keys that may be on another server. A Ring or a
// proxy would run it all the same, and so grant a name in the wrong place.
func checkPlacement(placement keyspace.Placement, req *protocol.Request) error {
	if placement == keyspace.OneServer {
		return nil
	}
	switch req.Op {
	case protocol.OpScan:
		return errScanOfManyServers
	case protocol.OpAcquire, protocol.OpSlots:
		// The search for a free permit reads all slots of its semaphore.
		_, _, isPermit := keyspace.ParseSlot(req.Key)
		if placement == keyspace.ByProxy && (isPermit || req.Op == protocol.OpSlots) {
			return errSeveralKeysBehindProxy
		}
		isReader := req.Op == protocol.OpAcquire && protocol.IsReader(req.Value)
		if placement == keyspace.ByHashTag && isReader && !placement.KeepsTogether(req.Key, keyspace.Readers(req.Key)) {
			return errReadersOnOtherServer
		}
	case protocol.OpAcquireAll, protocol.OpExtendMany:
		return checkKeysAreTogether(placement, req.All)
	}
	return nil
}

func checkKeysAreTogether(placement keyspace.Placement, entries []protocol.Entry) error {
	for _, entry := range entries {
		switch {
		case placement.KeepsTogether(entries[0].Key, entry.Key):
		case placement == keyspace.ByProxy:
			return errSeveralKeysBehindProxy
		default:
			return errSetWithoutCommonTag
		}
	}
	return nil
}
