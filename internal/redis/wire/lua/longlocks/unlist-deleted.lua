-- periodic-check.lua runs this file on a node that has an eviction policy, and has not evicted since its epoch began (R19).
--
-- After an eviction or a restart, such a node brings back whatever it lists. It can then no longer tell an evicted
-- lock from one that was deleted by hand. Now it can, so the entries of deleted locks are removed now.

local entries_per_check = 10

-- pick_first_rank returns where the entries to check begin. Each client checks a few once a second, so that a long
-- list costs no more than a short one. The ACL line has no right to count the entries, so the size is found by doubling.
local function pick_first_rank(list_key)
  local size = entries_per_check
  while redis.call('ZREVRANGE', list_key, size, size)[1] do
    size = 2 * size
  end
  local pages = size / entries_per_check
  return math.floor(now_millis() / 1000) % pages * entries_per_check
end

local function unlist_deleted_locks(list_key)
  local first = pick_first_rank(list_key)
  for _, entry in ipairs(redis.call('ZREVRANGE', list_key, first, first + entries_per_check - 1)) do
    local key, value = split_entry(entry)
    -- The user may lack the right to another client's key. That entry stays.
    local holder = redis.pcall('GET', key)
    if not holder or type(holder) == 'string' and not is_in_use(key, value, holder) then
      redis.call('ZREM', list_key, entry)
    end
  end
end
