package servercheck

// This file finds out whether a server runs scripts, and lets them call what they need.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// commandsUsedByScripts returns the Redis commands that the Lua scripts require. PUBLISH and EXISTS are optional:
// without them, waiters retry instead of being woken. SCAN is left out because Bootstrap reports its absence.
func commandsUsedByScripts(probeInfo bool) []any {
	names := []any{"GET", "SET", "DEL", "PTTL", "PEXPIRE", "TIME", "ZADD", "ZSCORE", "ZREM", "ZRANGEBYSCORE", "ZREVRANGE"}
	if probeInfo {
		names = append(names, "INFO")
	}
	return names
}

// parseMissingCommands reads the result of wire.MissingCommandsProbe. It reports INFO apart from the others,
// because a witness can replace it.
func parseMissingCommands(result any) (others []any, lacksInfo bool) {
	missing, _ := result.([]any)
	for _, name := range missing {
		if name == "INFO" {
			lacksInfo = true
		} else {
			others = append(others, name)
		}
	}
	return others, lacksInfo
}

// isScriptingDisabled reports whether a server refused a script because it runs no scripts at all.
func isScriptingDisabled(err error) bool {
	if err == nil || !nodeerror.ServerReplied(err) {
		return false
	}
	// Servers write both "unknown" and "Unknown".
	return strings.Contains(err.Error(), "nknown command") || strings.Contains(err.Error(), "disabled")
}

// explainRefusedScript returns an ErrConfig if err says that the server runs no scripts at all, and otherwise err.
func explainRefusedScript(err error) error {
	if !isScriptingDisabled(err) {
		return err
	}
	return fmt.Errorf("%w: locks require Lua scripting, which is unavailable on this server: enable scripting, "+
		"or use Redis or Valkey (%v)", nodeerror.ErrConfig, err)
}

// CheckCommands returns an error if scripts cannot call a command that they need.
func (d Description) CheckCommands() error {
	missing := d.missingCommands
	if len(missing) == 0 {
		return nil
	}
	fault := fmt.Sprintf("scripts cannot call %s on this server (the command was renamed, or the server is not Redis)",
		strings.Trim(fmt.Sprint(missing), "[]"))
	if slices.ContainsFunc(missing, isNeededByEveryLock) {
		return fmt.Errorf("%w: %s: the command is required for locking", nodeerror.ErrConfig, fault)
	}
	return nodeerror.UnsafeServer(fault, "restore the original command name, or use Redis or Valkey")
}

// isNeededByEveryLock reports whether even a best-effort lock needs this one of the commandsUsedByScripts.
func isNeededByEveryLock(command any) bool {
	return command != "TIME" && !strings.HasPrefix(fmt.Sprint(command), "Z")
}
