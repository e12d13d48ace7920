package transport

// This file has what a Node does about the hooks of the program's client.
//
// go-redis has no option for a key prefix, so programs add a hook for that. It sees only the keys that a command
// declares, but scripts derive further keys, and name keys in their results and messages. So the first handshake finds the
// prefix, and the Node makes it a part of its namespace. Commands are encoded with the keys that the server is to get, and
// lose the prefix just before the hook adds it.

import (
	"context"
	"errors"
	"slices"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// hookEffect is what the first handshake has found out about the hooks. It never changes, since locks rest on it.
type hookEffect struct {
	// rules are Options.Rules with the prefix of the hooks.
	rules *protocol.Rules
	// hidesKeys says that no prefix was found although the hooks may change keys. Waiters would not recognise their keys in
	// messages, so they get none, and retry.
	hidesKeys bool
}

// rules returns Options.Rules, with the prefix of the hooks once that is known. The result must not be changed.
func (n *Node) rules() *protocol.Rules {
	if effect := n.hookEffect.Load(); effect != nil {
		return effect.rules
	}
	return &n.options.Rules
}

func (n *Node) hooksHideKeys() bool {
	effect := n.hookEffect.Load()
	return effect != nil && effect.hidesKeys
}

// checkHooks finds out what the hooks make of keys, unless an earlier handshake has.
func (n *Node) checkHooks(ctx context.Context, conn *identifiedConn) error {
	client, isHooked := n.client.(driver.Hooked)
	if !isHooked || !client.HasHooks() || n.hookEffect.Load() != nil || n.Placement() != keyspace.OneServer {
		return nil
	}
	prefix, err := servercheck.HookPrefix(ctx, conn, protocol.NodeSpaceOf(&n.options.Rules))
	// Only the restart guard cannot do without the prefix. Other users may lack the right to the key of the probe.
	isRefused := nodeerror.ServerReplied(err) && !nodeerror.IsBusy(err) || errors.Is(err, nodeerror.ErrConfig)
	if err != nil && (n.options.Guard || !isRefused) {
		return err
	}
	rules := protocol.WithHookPrefix(n.options.Rules, prefix)
	n.hookEffect.CompareAndSwap(nil, &hookEffect{rules: rules, hidesKeys: err != nil})
	return nil
}

// trimKeysForHooks takes the prefix off the keys of commands that are about to pass the hooks.
func (n *Node) trimKeysForHooks(ctx context.Context, commands [][]any) {
	prefix := n.space().HookPrefix
	if prefix == "" || driver.SkipsHooks(ctx) {
		return
	}
	for _, command := range commands {
		wire.TrimKeys(command, prefix)
	}
}

// batchContext returns the context for a batch of these requests. The periodic check avoids the program's hooks, because a
// hook for tracing would start a trace for each.
func (n *Node) batchContext(requests []*protocol.Request) context.Context {
	servesProgram := func(req *protocol.Request) bool {
		return req.Op != protocol.OpWatch && req.Op != protocol.OpAdmit && !wire.IsInfo(req.Op)
	}
	if n.hookEffect.Load() == nil || n.target.Pooled || slices.ContainsFunc(requests, servesProgram) {
		return n.patientCtx
	}
	return driver.WithoutHooks(n.patientCtx)
}
