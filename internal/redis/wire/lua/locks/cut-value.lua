-- This file shortens the value of another holder for a reply or a message (R2).

-- cut_value does what CutValue in package protocol does. It returns false for a missing key.
local function cut_value(value)
  if not value or #value <= ${max_whole_value} or string.sub(value, 1, #'${readers_marker}:') == '${readers_marker}:' then
    return value
  end
  return string.sub(value, 1, ${max_whole_value}) .. '...' .. #value
end
