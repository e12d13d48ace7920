-- This file checks whether a writer or a reader holds a key. It must follow readers.lua.

-- holds_key returns true if the value has the key, alone or together with other readers.
local function holds_key(key, value)
  if is_reader(value) then
    return reader_time_left(key, value) ~= nil
  end
  return redis.call('GET', key) == value
end
