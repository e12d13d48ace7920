-- Scripts that write a new epoch include this file, after evictions.lua (R9).

-- record_evictions stores the count of evictions against which later ones are detected. is_reason says
-- that an eviction is why the epoch is written, so that errors can name that cause.
local function record_evictions(eviction, is_reason)
  local count = evicted_keys()
  -- After a restart without the policy, only the record shows that listed locks may have been evicted (R19).
  local has_long_locks = redis.pcall('EXISTS', namespace .. '${long_locks_key}') == 1
  if is_reason then
    redis.call('SET', namespace .. '${evictions_key}', count .. '|evicted')
  elseif eviction ~= '' or count ~= '0' or has_long_locks and may_have_evicted(eviction) then
    redis.call('SET', namespace .. '${evictions_key}', count)
  else
    redis.call('DEL', namespace .. '${evictions_key}')
  end
end
