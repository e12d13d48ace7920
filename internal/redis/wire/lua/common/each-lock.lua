-- This file lets a script that is written for one lock serve a batch.

-- for_each_lock returns the result and the shape (see receipt.lua) of a script that calls handle(i) for each of n locks.
-- The error of one lock becomes its reply, because it must not hide the changes for the others.
local function for_each_lock(n, handle)
  local replies = {}
  for i = 1, n do
    local succeeded, reply = pcall(handle, i)
    if not succeeded and type(reply) == 'string' then
      reply = {err = reply}
    end
    replies[i] = reply
  end
  return replies, 'list'
end
