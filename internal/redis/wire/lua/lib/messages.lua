-- Scripts that tell waiters of a key include this file (R13). A message goes to the Locker that its value names.

local function locker_of(value)
  return string.sub(value, 1, 11)
end

-- stem_of returns the part of a value that a handoff keeps; see Stem in package protocol.
local function stem_of(value)
  return string.sub(value, 1, 30)
end

-- publish sends a message to the Locker that owns a value. It returns false if nobody is subscribed.
-- ParseMessage in package protocol describes the format.
local function publish(value, ...)
  local parts = {string.format('%.0f', now_micros()), ...}
  for i, part in ipairs(parts) do
    parts[i] = #part .. ':' .. part
  end
  local receivers = publish_on(namespace .. '${channel_prefix}' .. locker_of(value), table.concat(parts))
  return type(receivers) == 'number' and receivers > 0
end
