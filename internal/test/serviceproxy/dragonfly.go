package serviceproxy

import (
	"crypto/sha1"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// Dragonfly imitates two ways in which that server's scripts differ from those of Redis: they cannot access undeclared
// keys, and they receive scores as numbers. It does not imitate Lua 5.4.
type Dragonfly struct {
	// AllowUndeclaredKeys stands for --default_lua_flags=allow-undeclared-keys.
	AllowUndeclaredKeys bool
	// rewrittenHashes maps the hash of a client's script to the hash of the rewritten script.
	rewrittenHashes sync.Map
}

// StartDragonfly is like Start, for a Proxy that imitates Dragonfly. Its server needs no ServerArgs.
func StartDragonfly(t testing.TB, serverAddr string, dragonfly *Dragonfly) *Proxy {
	return start(t, &Proxy{dragonfly: dragonfly}, serverAddr)
}

const dragonflyPrelude = `local server = redis
local redis = {sha1hex = server.sha1hex, error_reply = server.error_reply}
do
  local allows_undeclared_keys = %t
  local declared = {}
  for _, key in ipairs(KEYS) do
    declared[key] = true
  end
  local key_counts = {INFO = 0, SCAN = 0, PUBLISH = 0, DEL = math.huge, EXISTS = math.huge, MGET = math.huge}
  function redis.pcall(command, ...)
    local with_scores = false
    for i, argument in ipairs({...}) do
      if not allows_undeclared_keys and i <= (key_counts[command] or 1) and not declared[argument] then
        return {err = '-ERR script tried accessing undeclared key, key: ' .. argument}
      end
      with_scores = with_scores or argument == 'WITHSCORES'
    end
    local result = server.pcall(command, ...)
    for i = 2, with_scores and #result or 0, 2 do
      result[i] = tonumber(result[i])
    end
    return command == 'ZSCORE' and tonumber(result) or result
  end
  function redis.call(...)
    local result = redis.pcall(...)
    if type(result) == 'table' and result.err then
      error({err = 'ERR Error running script (call to 0123): @user_script:2: ' .. result.err})
    end
    return result
  end
end
`

// RewriteScript returns a script that behaves on Redis as source does on Dragonfly.
func (d *Dragonfly) RewriteScript(source string) string {
	return fmt.Sprintf(dragonflyPrelude, d.AllowUndeclaredKeys) + source
}

// rewriteCommand replaces the script of an EVAL, or the hash of an EVALSHA, in place.
func (d *Dragonfly) rewriteCommand(words []string) {
	switch strings.ToLower(words[0]) {
	case "eval":
		rewritten := d.RewriteScript(words[1])
		d.rewrittenHashes.Store(scriptHash(words[1]), scriptHash(rewritten))
		words[1] = rewritten
	case "evalsha":
		if hash, ok := d.rewrittenHashes.Load(words[1]); ok {
			words[1] = hash.(string)
		}
	}
}

func scriptHash(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

var runIDLine = regexp.MustCompile(`run_id:\w+`)

// dragonflyInfo rewrites the text of INFO, in which Dragonfly reports its own version and no run_id.
func dragonflyInfo(info string) string {
	return runIDLine.ReplaceAllString(info, "dragonfly_version:df-v1.0.0")
}
