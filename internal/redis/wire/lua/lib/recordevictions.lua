-- Scripts that write a new epoch include this file, after evictions.lua (R9).

-- record_evictions stores the count of evictions against which later ones are detected. is_reason says
-- that an eviction is why the epoch is written, so that errors can name that cause.
local function record_evictions(eviction, is_reason)
  local count = evicted_keys()
  -- After a restart without the policy, only the record shows that listed locks may have been evicted (R19).
  local has_lists = redis.pcall('EXISTS', namespace .. '${long_locks_key}') == 1
    or redis.pcall('EXISTS', namespace .. '${placeholders_key}') == 1
  local needs_record = is_reason or eviction ~= '' or count ~= '0' or has_lists and may_have_evicted(eviction)
  if not needs_record then
    redis.call('DEL', namespace .. '${evictions_key}')
    return
  end
  -- A node that was admitted by a Vouch request has had no quarantine. It gets the member too, since
  -- evicted_since_epoch looks for it.
  redis.call('ZADD', namespace .. '${counters_key}', 'NX', '-1', '${quarantine_start}')
  redis.call('SET', namespace .. '${evictions_key}', count .. '|counters' .. (is_reason and '|evicted' or ''))
end
