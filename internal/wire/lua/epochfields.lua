-- This file and epoch.lua alone know the format of the epoch (R9). The fast path of an acquire includes only this one,
-- because a table of the fields would cost it as much as a command.
--
-- The epoch is a string key: identity|MaxTTL|N|admitted|quarantine|floor. Older clients match exactly
-- this format, so any further fact needs a key of its own.

-- read_epoch_fields returns the six fields of the epoch in a key as text, or nil if there is none. read_epoch
-- explains them.
local function read_epoch_fields(key)
  return string.match(redis.call('GET', key) or '', '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
end
