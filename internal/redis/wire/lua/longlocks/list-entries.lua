-- This file compares the entries in the list of long locks with the keys (R19).

-- split_entry returns the key and the value of an entry; see list_entry.
local function split_entry(entry)
  local colon = string.find(entry, ':', 1, true)
  local key_end = colon + string.sub(entry, 1, colon - 1)
  return string.sub(entry, colon + 1, key_end), string.sub(entry, key_end + 1)
end

-- is_in_use returns true if a listed value may still be somebody's lock. An entry outlives its value if
-- the key was deleted by hand. holder is the content of the key.
local function is_in_use(key, value, holder)
  -- A Resume that has replaced a value may still fail, and then restores it. The new value may have been
  -- replaced in turn. A longer chain than this is not followed, and counts as in use.
  for _ = 1, 8 do
    local expires_at = holds_set(holder) and redis.call('ZSCORE', readers_key(key), value)
    if holder == value or (expires_at and tonumber(expires_at) > now_millis()) then
      return true
    end
    value = redis.call('GET', replacement_key(key, value))
    if not value then
      return false
    end
  end
  return true
end
