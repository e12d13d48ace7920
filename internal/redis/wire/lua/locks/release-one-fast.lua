-- This is the fast path of release.lua for a batch of one lock. It comes before release-fast.lua, whose tables and
-- functions would slow down the most frequent release.

if #KEYS == 1 and ARGV[2] == '' then
  local key = KEYS[1]
  local queue, slots_queue = queue_key(key)
  local is_plain = not slots_queue and redis.pcall('EXISTS', namespace .. '${long_locks_key}', queue) == 0
  if is_plain and redis.pcall('GET', key) == ARGV[1] then
    return {redis.call('DEL', key)}, 'all usual'
  end
end
