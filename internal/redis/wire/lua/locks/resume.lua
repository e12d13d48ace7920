-- This script replaces the value in each key by a new value, with a full TTL. A reader may replace a
-- writer, and other readers can then join it (R15).
--
-- KEYS[1…n]   the keys of the locks
-- KEYS[n+1…]  the epoch and the counters, with guard or fencing
-- ARGV[1…5]   the same as for acquire.lua
-- ARGV[6…]    for each lock: the new value, the number of its counter, the proposed token, and the old value
-- Result      a list with one of these for each lock: what acquire.lua returns for a lock; or {'resuming'} if
--               another Resume has replaced the old value and may still restore it

local n = (#ARGV - 5) / 4
local ttl = ARGV[1]
local eviction = ARGV[5]
local abstention, floor, max_ttl = guard(KEYS[n + 1], ARGV[3], ARGV[4], eviction)
local max_token = ARGV[2] ~= '' and not abstention and token_cap()

local function resume(i)
  local key = KEYS[i]
  local value, counter, proposal, old = unpack(ARGV, 4 * i + 2, 4 * i + 5)
  local holder = lift_barrier(key, redis.pcall('GET', key))
  if type(holder) == 'table' then
    return holder -- The key has another type, which must not hide the results for the other locks.
  end
  local holds_old = not holds_set(old) and holds_key(key, old, holder)
  if not holds_old and not holds_key(key, value, holder) then
    -- The user may lack the right to read this record.
    local replacement = redis.pcall('GET', replacement_key(key, old))
    if type(replacement) == 'string' and holds_key(key, replacement, holder) then
      return {'resuming'}
    end
    return {redis.call('PTTL', key), cut_value(holder) or ''}
  end
  -- The old value stays listed until its release, because a failed Resume restores it.
  if tonumber(ttl) > max_ttl then
    if is_covered_by_quarantine(key, holds_old and old or value, ttl, max_ttl) then
      record_ttl_in_use(ttl, eviction)
    else
      list_long_lock(key, value, ttl, eviction)
    end
  end
  if holds_old then
    -- The record of the replacement lives as long as the old value would, or for a TTL if the old value never expires.
    local left = is_reader(old) and reader_time_left(key, old) or redis.call('PTTL', key)
    redis.pcall('SET', replacement_key(key, old), value, 'PX', left < 0 and ttl or math.max(1, left))
  end
  if not is_reader(value) then
    -- A late copy of this request finds its own value, whose holder may have extended it since (R6).
    if holds_old or redis.call('PTTL', key) < tonumber(ttl) then
      redis.call('SET', key, value, 'PX', ttl)
    end
  else
    add_reader(key, value, ttl, holder)
    if is_reader(old) then
      redis.call('ZREM', readers_key(key), old)
      expire_with_last_reader(key)
    else
      local queue = queue_key(key)
      -- Readers that waited for the writer can join now.
      if purge_lapsed(queue) then
        wake_first(queue, key, 0, true)
      end
    end
  end
  return max_token and raise_counter(KEYS[n + 2], counter, proposal, floor, max_token) or 0
end

if not abstention then
  allow_writes_when_full(KEYS[1])
end
local replies = {}
for i = 1, n do
  replies[i] = abstention or resume(i)
end
return replies, 'list'
