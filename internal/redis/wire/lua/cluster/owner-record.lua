-- This file decides how long another server may still act as the master of this hash slot (R18).
--
-- The owner record of a hash slot is a string key: owner|proof. owner is ID@address of the last server that
-- was known to be its only master. proof is empty, or the result of a roll call: identity|admitted|lag. It
-- says that in the quarantine which identity and admitted name, no double was left after lag ms.

local owner_key = namespace .. '${owner_key}'

-- may_use_owner_record returns false where the whole lag must stay. Before Redis 7, which has brought
-- acl_check_cmd, a key may expire later on a replica than on its master, however the clocks are set. And an
-- operator can keep the lag by denying the key.
local function may_use_owner_record()
  local is_allowed = in_cluster and rawget(redis, 'acl_check_cmd')
  return is_allowed and is_allowed('GET', owner_key) and is_allowed('SET', owner_key, '') or false
end

-- name_quarantine returns a text that differs for each quarantine of the node.
local function name_quarantine(epoch)
  return string.format('%s|%.0f', epoch.identity, epoch.admitted)
end

-- proven_lag returns for how many ms after its admission this node may have had a double. That is full_lag,
-- unless a roll call has shown less.
local function proven_lag(epoch, full_lag)
  -- GET fails while the hash slot is being moved, if the key is not here.
  local record = may_use_owner_record() and redis.pcall('GET', owner_key)
  local lag = type(record) == 'string' and string.match(record, '^[^|]*|' .. name_quarantine(epoch) .. '|(%d+)$')
  return math.min(full_lag, tonumber(lag or full_lag))
end

-- shorten_quarantine replaces the full lag in an epoch's quarantine by the proven one, and returns true if that
-- has changed the epoch. without_lag is the rest of the quarantine. A quarantine of any other length has a reason
-- that this client does not know, and stays. A client that cannot read the owner record puts the full lag back,
-- so this may be needed again.
local function shorten_quarantine(epoch, without_lag, full_lag, lag)
  if lag == full_lag or epoch.quarantine ~= without_lag + full_lag then
    return false
  end
  epoch.quarantine = without_lag + lag
  return true
end
