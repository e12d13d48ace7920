package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
)

// This file handles the replicas that a master behind Sentinel needs in order to vote (R9).

var errNoReplicaOnline = errors.New("no replica is online, and a Sentinel master cannot vote without one: " +
	"start a replica, wait for it to synchronize, and retry")

var errTooFewReplicasToWrite = errors.New("the master rejects writes because it has fewer replicas than " +
	"min-replicas-to-write requires: lower that setting on the master and all its replicas, and retry")

// checkReplicas returns an error if a master behind Sentinel would lack the replicas to vote after a bootstrap. It
// leaves all other faults to that bootstrap.
func (c *Command) checkReplicas() error {
	masters := slices.DeleteFunc(c.AllNodes(), func(n connect.Node) bool { return !n.Rules().Sentinel })
	faults := connect.Ask(masters, c.TimeoutOr(connect.DiagnosticTimeout), func(n connect.Node, client redis.UniversalClient) error {
		report, err := connect.AskVote(context.Background(), client, n.Rules(), wire.NoEviction)
		var fault error
		switch {
		case err != nil, errors.Is(report.Abstention, node.ErrReplica):
			return nil
		case report.Replicas.Online == 0:
			fault = fmt.Errorf("%w; %s", errNoReplicaOnline, nodeerror.BestEffortAdvice)
		case errors.Is(report.Abstention, nodeerror.ErrReplicaMissing), errors.Is(report.Abstention, nodeerror.ErrReplicaSyncing):
			fault = report.Abstention
		default:
			return nil
		}
		return fmt.Errorf("redlock: node %s: %w", n.Name(), fault)
	})
	return cmp.Or(faults...)
}

// recountResult is the result of recounting the replicas of one node.
type recountResult struct {
	// text says what was done, or why there was nothing to do. It is empty if err is set.
	text string
	err  error
}

// recountReplicas makes each master behind Sentinel expect only the replicas that it has now. It prints a line for
// each node, and returns the exit status. A node that fails does not stop the others, since each has its own count.
func (c *Command) recountReplicas(streams cli.Streams) int {
	if err := c.checkRecountFlags(); err != nil {
		return streams.Failf(cli.ExitUsage, "%v", err)
	}
	nodes := c.AllNodes()
	status := cli.ExitOK
	for i, result := range connect.Ask(nodes, c.TimeoutOr(connect.DiagnosticTimeout), c.recountNode) {
		if result.err == nil {
			fmt.Fprintln(streams.Stdout, display.Printable(nodes[i].Name()+": "+result.text))
			continue
		}
		status = max(status, streams.Failf(statusOfRecountError(result.err), "redlock: node %s: %v", nodes[i].Name(), result.err))
	}
	return status
}

// checkRecountFlags returns an error if the other flags do not go with --recount-replicas.
func (c *Command) checkRecountFlags() error {
	// The Lockers are opened only to validate the URLs.
	lockers, err := c.OpenUnguarded()
	if lockers != nil {
		_ = lockers.Close()
	}
	switch {
	case c.Force || c.MaxTTL != 0:
		return errors.New("redlock: --recount-replicas cannot be combined with --force or --max-ttl: run it separately")
	case cli.IsCommandLineError(err):
		return err
	case c.IsGuardOff():
		return fmt.Errorf("redlock: %s does not require replicas: "+
			"run --recount-replicas with the URLs of the clients that use the restart guard", c.whatTurnsGuardOff())
	case !slices.ContainsFunc(c.AllNodes(), func(n connect.Node) bool { return n.Rules().Sentinel }):
		return errors.New("redlock: --recount-replicas applies only to Sentinel masters, but none was specified: " +
			"use a URL such as redis+sentinel://HOST:26379/NAME")
	}
	return nil
}

// recountNode recounts the replicas of one node.
func (c *Command) recountNode(n connect.Node, client redis.UniversalClient) recountResult {
	ctx := context.Background()
	rules := n.Rules()
	if !rules.Sentinel {
		return recountResult{text: "not a Sentinel master; nothing was changed"}
	}
	replicas, err := c.countReplicas(ctx, n, client)
	switch {
	case errors.Is(err, servercheck.ErrNeedsWitness):
		return recountResult{text: "replicas are not tracked because scripts on this server cannot read " +
			"the replication status; nothing was changed"}
	case err != nil:
		return recountResult{err: err}
	case replicas.Online == 0:
		return recountResult{err: errNoReplicaOnline}
	case replicas.Expected == 0:
		return recountResult{text: "no replica count is recorded yet (if the node is in use, check --namespace); " +
			"nothing was changed"}
	}
	result, err := client.Do(ctx, wire.RecountReplicas(&rules)...).Result()
	switch {
	case redis.HasErrorPrefix(err, "NOREPLICAS"):
		return recountResult{err: errTooFewReplicasToWrite}
	case err != nil:
		return recountResult{err: err}
	}
	before, after, ok := wire.ParseRecount(result)
	switch {
	case !ok:
		return recountResult{err: connect.UnexpectedReply(result)}
	case before == after:
		return recountResult{text: fmt.Sprintf("expects %s and none is missing; nothing was changed", display.Plural(int(after), "replica"))}
	}
	return recountResult{text: fmt.Sprintf("now expects %s instead of %d", display.Plural(int(after), "replica"), before)}
}

// countReplicas returns the replicas of a master behind Sentinel as its scripts count them, and changes nothing.
func (c *Command) countReplicas(ctx context.Context, n connect.Node, client redis.UniversalClient) (wire.ReplicaCounts, error) {
	// The library's own connection explains a wrong password, and any other fault of the server.
	conn := redisnode.New(client, nodeapi.Options{Timeout: c.TimeoutOr(connect.DiagnosticTimeout)})
	defer conn.Close()
	if err := conn.Check(ctx); err != nil {
		return wire.ReplicaCounts{}, err
	}
	if err := conn.CanGuard(ctx); err != nil {
		return wire.ReplicaCounts{}, err
	}
	report, err := connect.AskVote(ctx, client, n.Rules(), wire.NoEviction)
	return report.Replicas, err
}

// statusOfRecountError returns ExitFailure if the node rejected the recount, and ExitNoResult if it did not respond.
func statusOfRecountError(err error) int {
	isRefusal := errors.Is(err, errNoReplicaOnline) || errors.Is(err, errTooFewReplicasToWrite) ||
		errors.Is(err, node.ErrConfig) || errors.Is(err, node.ErrReplica)
	if isRefusal || nodeerror.ServerReplied(err) {
		return cli.ExitFailure
	}
	return cli.ExitNoResult
}
