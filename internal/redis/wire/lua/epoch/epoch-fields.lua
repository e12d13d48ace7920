-- This file and epoch.lua alone know the fields of the epoch (R9). The fast path of an acquire includes only this one,
-- because a table of the fields would cost it as much as a command. epochPattern in luafiles.go has the stored format.

-- read_epoch_fields returns the six fields of the epoch in a key as text, or nil if there is none. read_epoch
-- explains them.
local function read_epoch_fields(key)
  return string.match(redis.call('GET', key) or '', '${epoch_pattern}')
end
