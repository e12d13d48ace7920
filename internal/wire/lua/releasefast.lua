-- This is the fast path of release.lua, which describes the keys, the arguments and the result. It comes
-- first in the script, for the same reason as acquirefast.lua does.
--
-- It deletes the key of a single writer, if that key has no queue and the node has no long locks. In any
-- other case it changes nothing.

if #KEYS == 1 and ARGV[2] == '' then
  local key = KEYS[1]
  local queue, slots_queue = queue_key(key)
  local is_plain = not slots_queue and redis.pcall('EXISTS', namespace .. '${long_locks_key}', queue) == 0
  if is_plain and redis.pcall('GET', key) == ARGV[1] then
    return {redis.call('DEL', key)}
  end
end
