-- This file tracks the longest TTL of any lock on this node (R9).
--
-- The TTL record is a sorted set. Its members are TTLs in ms that may exceed the epoch's MaxTTL. Each
-- score is the time in ms until which a lock with that TTL may exist. There are two kinds of members:
--   "30000"     a TTL of locks that are not listed, because the MaxTTL was that high when they began.
--               Every quarantine lasts that long
--   "30000.0"   a note: a TTL of long locks, which are listed (R19). Only a node that cannot get a copy
--               of those waits that long

local ttls_key = namespace .. '${ttls_key}'

local note_suffix = '.0'

-- longest_ttls returns the longest TTL that an unlisted lock on this node may have, and the longest
-- note or 0.
local function longest_ttls(max_ttl)
  local longest_unlisted = tonumber(max_ttl)
  local longest_note = 0
  if redis.call('PTTL', ttls_key) == -2 then
    -- Usually no lock is above the MaxTTL, and the record does not exist.
    return longest_unlisted, longest_note
  end
  for _, ttl in ipairs(redis.call('ZRANGEBYSCORE', ttls_key, string.format('%.0f', read_clock_ms()), '+inf')) do
    if string.find(ttl, note_suffix, 1, true) then
      longest_note = math.max(longest_note, tonumber(ttl))
    else
      longest_unlisted = math.max(longest_unlisted, tonumber(ttl))
    end
  end
  return longest_unlisted, longest_note
end

local function longest_unlisted_ttl(max_ttl)
  local longest_unlisted = longest_ttls(max_ttl)
  return longest_unlisted
end

-- set_ttls_expiry lets the TTL record expire with its last member. Scripts then need only one command
-- to see that it is gone. Under an eviction policy the record gets no expiry, so that volatile-*
-- cannot evict it.
local function set_ttls_expiry(eviction)
  local left = redis.call('PTTL', ttls_key)
  if left == -2 then
    return
  end
  local members = redis.call('ZRANGEBYSCORE', ttls_key, '-inf', '+inf', 'WITHSCORES')
  if eviction == '' then
    local last_left = math.max(0, members[#members] - read_clock_ms())
    -- A member counts in its last ms too.
    redis.call('PEXPIRE', ttls_key, string.format('%.0f', last_left + 1))
  elseif left >= 0 then
    -- The record is written again without an expiry, because PERSIST would need another permission.
    redis.call('DEL', ttls_key)
    for i = 1, #members, 2 do
      redis.call('ZADD', ttls_key, members[i + 1], members[i])
    end
  end
end

-- record_ttl_in_use records that a lock with this TTL may begin now. ttl is the text of the member.
local function record_ttl_in_use(ttl, eviction)
  local now = read_clock_ms()
  for _, ended in ipairs(redis.call('ZRANGEBYSCORE', ttls_key, '-inf', string.format('%.0f', now - 1))) do
    redis.call('ZREM', ttls_key, ended)
  end
  redis.call('ZADD', ttls_key, 'GT', string.format('%.0f', now + ttl), ttl)
  set_ttls_expiry(eviction)
end
