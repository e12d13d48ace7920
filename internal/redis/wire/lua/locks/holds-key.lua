-- This file checks whether a writer or a reader holds a key. It must follow readers.lua.

-- holds_key returns true if the value has the key, alone or together with other readers. holder is the content of the
-- key, or nil if the caller has not read it.
local function holds_key(key, value, holder)
  if is_reader(value) then
    return reader_time_left(key, value, holder) ~= nil
  end
  return current_holder(key, holder) == value
end
