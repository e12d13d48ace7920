-- This script replaces the value in a key by a new value, with a full TTL. A reader may replace a
-- writer, and other readers can then join it (R15).
--
-- KEYS[1]     the key of the lock
-- KEYS[2…]    the epoch and the counters, with guard or fencing
-- ARGV[1]     the new value
-- ARGV[2]     the TTL in ms
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the number of the key's counter, or '' without fencing
-- ARGV[6]     the proposed token
-- ARGV[7]     the old value
-- ARGV[8]     the eviction state; see evictions.lua
-- Result      what acquire.lua returns for one lock, or {'resuming'} if another Resume has replaced
--               the old value and may still restore it

local abstention, floor, max_ttl = guard(KEYS[2], ARGV[3], ARGV[4], ARGV[8])
if abstention then
  return abstention
end
local key = KEYS[1]
local value = ARGV[1]
local old = ARGV[7]
lift_barrier(key, redis.call('GET', key))
local holds_old = not holds_set(old) and holds_key(key, old)
if not holds_old and not holds_key(key, value) then
  -- The user may lack the right to read this record.
  local replacement = redis.pcall('GET', replacement_key(key, old))
  if type(replacement) == 'string' and holds_key(key, replacement) then
    return {'resuming'}
  end
  return {redis.call('PTTL', key), cut_value(redis.call('GET', key)) or ''}
end
allow_writes_when_full(key)
-- The old value stays listed until its release, because a failed Resume restores it.
if tonumber(ARGV[2]) > max_ttl then
  if is_covered_by_quarantine(key, holds_old and old or value, ARGV[2], max_ttl) then
    record_ttl_in_use(ARGV[2], ARGV[8])
  else
    list_long_lock(key, value, ARGV[2], ARGV[8])
  end
end
if holds_old then
  -- The record of the replacement lives as long as the old value would, or for a TTL if the old value never expires.
  local left = is_reader(old) and reader_time_left(key, old) or redis.call('PTTL', key)
  redis.pcall('SET', replacement_key(key, old), value, 'PX', left < 0 and ARGV[2] or math.max(1, left))
end
if not is_reader(value) then
  -- A late copy of this request finds its own value, whose holder may have extended it since (R6).
  if holds_old or redis.call('PTTL', key) < tonumber(ARGV[2]) then
    redis.call('SET', key, value, 'PX', ARGV[2])
  end
else
  add_reader(key, value, ARGV[2])
  if is_reader(old) then
    redis.call('ZREM', readers_key(key), old)
    expire_with_last_reader(key)
  else
    local queue = queue_key(key)
    purge_lapsed(queue)
    -- Readers that waited for the writer can join now.
    wake_first(queue, key, 0, true)
  end
end
if ARGV[5] == '' then
  return 0
end
return raise_counter(KEYS[3], ARGV[5], ARGV[6], floor, token_cap())
