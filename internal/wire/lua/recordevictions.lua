-- Included in the scripts that write a new epoch, after evictions.lua. (R9)
-- record_evictions stores the counter from which evictions are counted. is_reason says that
-- an eviction is why the epoch is written, so that errors can name the cause.
local function record_evictions(eviction, is_reason)
  local count = evicted_keys()
  if is_reason then
    redis.call('SET', '${evictions_key}', count .. '|evicted')
  elseif eviction ~= '' or count ~= '0' then
    redis.call('SET', '${evictions_key}', count)
  else
    redis.call('DEL', '${evictions_key}')
  end
end

