package upstream

// This file handles the hooks of the application's client.
//
// go-redis has no option for a key prefix, so applications add a hook for that. It sees only the keys that a command
// declares, but scripts derive further keys, and name keys in their results and messages. So the first handshake finds
// the prefix, and the node makes it a part of its namespace. Commands are encoded with the keys that the server is to
// get, and lose the prefix just before the hook adds it.

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// hookEffect is what the first handshake has found out about the hooks. It never changes, since locks rest on it.
type hookEffect struct {
	// rules are Options.Rules with the prefix of the hooks.
	rules *protocol.Rules
	// hidesKeys says that a key on the server does not show from which key the hooks have made it. Waiters would not recognise
	// their keys in messages, so they get none, and retry.
	hidesKeys bool
}

func (f *Facts) hooksHideKeys() bool {
	effect := f.hookEffect.Load()
	return effect != nil && effect.hidesKeys
}

// checkHooks finds out what the hooks make of keys, unless an earlier handshake has.
func (f *Facts) checkHooks(ctx context.Context, conn *Conn) error {
	client, isHooked := f.client.(driver.Hooked)
	if !isHooked || !client.HasHooks() || f.hookEffect.Load() != nil || f.Placement() != keyspace.OneServer {
		return nil
	}
	effect, err := f.probeHooks(ctx, conn)
	if err != nil {
		// Only the restart guard needs the prefix. A client without it may even lack the right to the key of the probe.
		if f.options.Guard || isTemporary(err) || err == servercheck.ErrPartialHook {
			return err
		}
		effect = &hookEffect{rules: &f.options.Rules, hidesKeys: true}
	}
	f.hookEffect.CompareAndSwap(nil, effect)
	if f.space().HookPrefix != "" {
		f.refusesMessages.Store(false) // This handshake has tried a channel without the prefix.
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

func (f *Facts) probeHooks(ctx context.Context, conn *Conn) (*hookEffect, error) {
	prefix, err := servercheck.HookPrefix(ctx, conn, protocol.NodeSpaceOf(&f.options.Rules))
	effect := &hookEffect{rules: new(f.options.Rules)}
	effect.rules.HookPrefix = prefix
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
func (f *Facts) trimKeysForHooks(ctx context.Context, commands [][]any) {
	prefix := f.space().HookPrefix
	if prefix == "" || driver.SkipsHooks(ctx) {
		return
	}
	for _, command := range commands {
		wire.TrimKeys(command, prefix)
	}
}
