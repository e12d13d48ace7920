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
	// hidesKeys says that a key on the server does not show from which key the hooks have made it. Waiters would not recognise
	// their keys in messages, so they get none, and retry.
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
	effect, err := n.probeHooks(ctx, conn)
	if err != nil {
		// Only the restart guard needs the prefix. A client without it may even lack the right to the key of the probe.
		if n.options.Guard || isTemporary(err) || err == servercheck.ErrPartialHook {
			return err
		}
		effect = &hookEffect{rules: &n.options.Rules, hidesKeys: true}
	}
	n.hookEffect.CompareAndSwap(nil, effect)
	if n.space().HookPrefix != "" {
		n.refusesMessages.Store(false) // This handshake has tried a channel without the prefix.
	}
	return nil
}

// isTemporary reports whether a probe that has failed may succeed on the next connection.
func isTemporary(err error) bool {
	if nodeerror.ServerReplied(err) {
		return nodeerror.IsBusy(err)
	}
	return !errors.Is(err, nodeerror.ErrConfig)
}

func (n *Node) probeHooks(ctx context.Context, conn *identifiedConn) (*hookEffect, error) {
	prefix, err := servercheck.HookPrefix(ctx, conn, protocol.NodeSpaceOf(&n.options.Rules))
	effect := &hookEffect{rules: protocol.WithHookPrefix(n.options.Rules, prefix)}
	if err != nil || prefix == "" {
		return effect, err
	}
	// Some hooks leave a key alone that has the prefix already. Only such a hook passes this probe without a change.
	again, err := servercheck.HookPrefix(ctx, conn, protocol.NodeSpaceOf(effect.rules))
	if err != nil && isTemporary(err) {
		return nil, err
	}
	sparesPrefixedKeys := err == nil && again == ""
	effect.hidesKeys = sparesPrefixedKeys
	return effect, nil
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

// batchContext returns the context for a batch of these calls. The periodic check avoids the program's hooks, because a
// hook for tracing would start a trace for each.
func (n *Node) batchContext(conn driver.Conn, calls []sentCall) context.Context {
	servesProgram := func(sent sentCall) bool {
		op := sent.req.Op
		return op != protocol.OpWatch && op != protocol.OpAdmit && !wire.IsInfo(op)
	}
	if n.hookEffect.Load() == nil || slices.ContainsFunc(calls, servesProgram) {
		return n.patientCtx
	}
	if skipper, ok := conn.(driver.HookSkipper); ok && skipper.CanSkipHooks() {
		return driver.WithoutHooks(n.patientCtx)
	}
	return n.patientCtx
}
