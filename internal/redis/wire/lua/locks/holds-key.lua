-- Scripts that take the value of a writer or of a reader include this file, after readers.lua.

-- holds_key returns true if the value has the key, alone or together with other readers.
local function holds_key(key, value)
  if is_reader(value) then
    return reader_time_left(key, value) ~= nil
  end
  return redis.call('GET', key) == value
end
