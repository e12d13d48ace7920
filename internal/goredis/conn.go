package goredis

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/wire"
)

// Connect returns a connection of the adapter's own client, on which the program's hooks (tracing, metrics) still
// run. Each pipeline starts on a redis.Conn of the program's client, which never dials. The innermost hook of
// that Conn forwards the pipeline to the real connection.
func (c *ownConnectionsClient) Connect() driver.Conn {
	conn := &dedicatedConn{
		connForUserHooks: c.userClient.Conn(),
		dedicated:        c.untimedClient.Conn(),
		timeout:          c.timeout,
		credentials:      c.credentials,
	}
	if c.credentials != nil {
		conn.credentialsVersion = c.credentials.version.Load()
	}
	conn.pipeline.forwarder.destination = conn.dedicated.Pipeline()
	conn.connForUserHooks.AddHook(&conn.pipeline.forwarder)
	conn.pipeline.Pipeliner = conn.connForUserHooks.Pipeline()
	return conn
}

// ConnectUnpooled implements driver.UnpooledConnector.
func (c *ownConnectionsClient) ConnectUnpooled() driver.Conn {
	return temporaryClientConn{client: redis.NewClient(c.options)}
}

// temporaryClientConn is the connection of a client that was made for this one use.
type temporaryClientConn struct{ client *redis.Client }

func (c temporaryClientConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	return runPooledPipeline(ctx, c.client, commands, results)
}

func (c temporaryClientConn) Close(bool) { _ = c.client.Close() }

// dedicatedConn is one connection of a ownConnectionsClient.
type dedicatedConn struct {
	// connForUserHooks is a Conn of the program's client. It has no socket, and serves only to run the program's hooks.
	connForUserHooks *redis.Conn
	// dedicated owns the socket.
	dedicated *redis.Conn
	// timeout limits each round trip, unless the context is patient.
	timeout time.Duration
	// pipeline is the pipeline of connForUserHooks, which every batch reuses.
	pipeline hookedPipeline
	// commandBuffer is reused by every batch, to save allocations.
	commandBuffer []*redis.Cmd
	// credentials is nil if the user name and password never change.
	credentials *credentials
	// credentialsVersion is the version of the credentials with which the connection has logged in.
	credentialsVersion uint64
	// socketOpen says that the last batch was answered, so that go-redis has kept the socket.
	socketOpen bool
}

func (c *dedicatedConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	if !driver.IsPatient(ctx) {
		ctx = roundTripLimit{Context: ctx, timeout: c.timeout}
	}
	if err := c.reauthenticate(ctx); err != nil {
		return err
	}
	c.commandBuffer = c.commandBuffer[:0]
	err := runPipeline(ctx, &c.pipeline, commands, results, &c.commandBuffer)
	c.socketOpen = nodeerror.ServerReplied(err)
	if c.credentials == nil {
		return err
	}
	if err == nil {
		c.credentials.refused.Store(false)
	} else if isRefusedLogin(err) {
		excuse := c.credentials.recordRefusal()
		if excuse != nil {
			clear(results)
			return excuse
		}
	}
	return err
}

// reauthenticate logs in again if the user name or the password has changed.
func (c *dedicatedConn) reauthenticate(ctx context.Context) error {
	if c.credentials == nil {
		return nil
	}
	version := c.credentials.latestVersion()
	if version == c.credentialsVersion {
		return nil
	}
	var err error
	if user, password := c.credentials.current(); user != "" {
		err = c.dedicated.AuthACL(ctx, user, password).Err()
	} else {
		err = c.dedicated.Auth(ctx, password).Err()
	}
	if err == nil {
		c.credentialsVersion = version
	}
	return stripReplayedServerError(err)
}

func (c *dedicatedConn) Close(reusable bool) {
	if !reusable && c.socketOpen {
		// The socket must be closed, but redis.Conn.Close would return it to the pool. go-redis does close a
		// socket after a time-out. So this PING is made to time out, before anything is written.
		expired := driver.WithPassiveDeadline(context.Background(), time.Unix(1, 0))
		_ = c.dedicated.Ping(expired).Err()
	}
	_ = c.connForUserHooks.Close()
	_ = c.dedicated.Close()
}

// runPooledPipeline is runPipeline on any connection of a client's pool.
func runPooledPipeline(ctx context.Context, client redis.UniversalClient, commands [][]any, results []wire.Result) error {
	ctx, cancel := withActiveDeadline(ctx)
	defer cancel()
	return runPipeline(ctx, client.Pipeline(), commands, results, new([]*redis.Cmd))
}

// withActiveDeadline returns a context that closes its Done channel at the deadline of ctx, which ctx itself may not do
// (see driver.WithPassiveDeadline). Waiting for a pooled connection ends only on Done.
func withActiveDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, deadline)
}

// runPipeline sends the commands as one pipeline, and stores their results. buffer is scratch space that the
// caller can reuse.
func runPipeline(
	ctx context.Context, pipeline redis.Pipeliner, commands [][]any, results []wire.Result, buffer *[]*redis.Cmd,
) error {
	for _, words := range commands {
		cmd := redis.NewCmd(ctx, words...)
		_ = pipeline.Process(ctx, cmd) // Process only queues the command, so it cannot fail.
		*buffer = append(*buffer, cmd)
	}
	_, err := ExecPipeline(ctx, pipeline)
	for i, cmd := range *buffer {
		results[i].Value, results[i].Err = cmd.Result()
		if pairs, isMap := results[i].Value.(map[any]any); isMap {
			results[i].Value = flattenMap(pairs)
		}
		if err != nil {
			results[i].Err = translateError(results[i].Err)
		}
	}
	clear(*buffer)
	return translateError(err)
}

// ExecPipeline is Exec, but also fails the commands if the server has refused the set-up of the connection. Before
// go-redis 9.24 they would seem to have succeeded, with empty results.
func ExecPipeline(ctx context.Context, pipeline redis.Pipeliner) ([]redis.Cmder, error) {
	cmds, err := pipeline.Exec(ctx)
	hasFailed := func(cmd redis.Cmder) bool { return cmd.Err() != nil }
	if err != nil && nodeerror.ServerReplied(err) && !slices.ContainsFunc(cmds, hasFailed) {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
	}
	return cmds, err
}

// flattenMap turns a map of RESP3, such as the result of CONFIG GET, into the list of names and values that RESP2
// has. No other result needs that: go-redis reads verbatim strings and nulls alike in both protocols, and the
// scripts return no maps, doubles or booleans.
func flattenMap(pairs map[any]any) []any {
	list := make([]any, 0, 2*len(pairs))
	for name, value := range pairs {
		list = append(list, name, value)
	}
	return list
}
