-- This file applies the restart guard (R9) and the limits on tokens (R10) to a grant. It must follow raise-counter.lua.

-- guard returns nil, the token floor and the node's MaxTTL if the node may grant locks, and otherwise the
-- abstention of check_vote. client_max_ttl is '' for a client without the guard, for which the MaxTTL is
-- infinite. The only abstention for such a client is {'evicts'}.
local function guard(epoch_key, client_max_ttl, n, eviction)
  if client_max_ttl == '' then
    return eviction ~= '' and vote_details().evicted_ever(eviction) and {'evicts'} or nil, 0, math.huge
  end
  local abstention, epoch = check_vote(epoch_key, n, eviction)
  if abstention then
    return abstention
  end
  return nil, epoch.floor, epoch.max_ttl
end

-- token_cap returns the highest proposed token that the node accepts, which is a minute ahead of its
-- clock. Higher proposals are reduced to it, so that a client with a wrong clock cannot use up the
-- numbers.
local function token_cap()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2] + 60000000
end

-- share_counter returns a counter unchanged, as the token of a reader that joins others. The first
-- reader has raised the counter, and no writer has had the key since (R15).
local function share_counter(counters, member, proposal, floor, max_token)
  local token = tonumber(redis.call('ZSCORE', counters, member) or 0)
  return token > floor and token or raise_counter(counters, member, proposal, floor, max_token)
end
