package goredis

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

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
		results[i].Err = translateError(results[i].Err)
	}
	clear(*buffer)
	return translateError(err)
}

// ExecPipeline is Exec, but also fails the commands if the server has refused the setup of the connection. Before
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

// ranOutOfTime reports whether ctx has ended, or has a passive deadline that has passed.
func ranOutOfTime(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline))
}
