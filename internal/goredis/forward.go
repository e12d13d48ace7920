package goredis

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"
)

// forwardingHook is the innermost hook of a redis.Conn. It sends that Conn's pipelines over another connection.
//
// A healthy server answers NOSCRIPT to the first use of each script, and the transport then sends the script's text.
// The program's hooks would count that reply as a failure, so it bypasses them.
type forwardingHook struct {
	destination redis.Pipeliner
	// unknownScriptErrors has the NOSCRIPT errors of the last pipeline, by command.
	unknownScriptErrors map[redis.Cmder]error
}

func (*forwardingHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*forwardingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h *forwardingHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return h.forward
}

func (h *forwardingHook) forward(ctx context.Context, cmds []redis.Cmder) error {
	_ = h.destination.BatchProcess(ctx, cmds...) // BatchProcess only queues the commands, so it cannot fail.
	_, err := ExecPipeline(ctx, h.destination)
	if err == nil {
		return nil
	}
	var firstCommandErr error
	for _, cmd := range cmds {
		commandErr := stripReplayedServerError(cmd.Err())
		if isUnknownScript(commandErr) {
			h.holdBack(cmd, commandErr)
			commandErr = nil
		}
		cmd.SetErr(commandErr)
		firstCommandErr = cmp.Or(firstCommandErr, commandErr)
	}
	if isUnknownScript(err) {
		return firstCommandErr
	}
	return stripReplayedServerError(err)
}

func isUnknownScript(err error) bool { return redis.HasErrorPrefix(err, "NOSCRIPT") }

func (h *forwardingHook) holdBack(cmd redis.Cmder, err error) {
	if h.unknownScriptErrors == nil {
		h.unknownScriptErrors = make(map[redis.Cmder]error)
	}
	h.unknownScriptErrors[cmd] = err
}

// hookedPipeline is the pipeline of a redis.Conn whose innermost hook is forwarder.
type hookedPipeline struct {
	redis.Pipeliner
	forwarder forwardingHook
}

// Exec runs the pipeline, and gives its commands the errors that have bypassed the program's hooks.
func (p *hookedPipeline) Exec(ctx context.Context) ([]redis.Cmder, error) {
	cmds, err := p.Pipeliner.Exec(ctx)
	for cmd, heldBack := range p.forwarder.unknownScriptErrors {
		cmd.SetErr(heldBack)
	}
	p.forwarder.unknownScriptErrors = nil
	return cmds, err
}
