-- This is the fast path of release.lua, which describes the keys, the arguments and the result. It comes
-- early in the script, for the same reason as acquire-fast.lua does.
--
-- It deletes the keys if each holds its value and has no queue, and the node has no long locks. In any
-- other case it changes nothing.

-- release_fast returns the script's result and its shape (see receipt.lua), or nil.
local function release_fast()
  local keys = KEYS
  local argv = ARGV
  -- Growing a table is slow, so this one begins as a copy that has the right length.
  local queues = {unpack(keys)}
  for i = 1, #keys do
    local queue, slots_queue = queue_key(keys[i])
    local restores_value = argv[2 * i] ~= ''
    local for_reader = string.byte(argv[2 * i - 1], ${reader_mark_position}) == 126 -- That is a tilde.
    if slots_queue or restores_value or for_reader then
      return nil
    end
    queues[i] = queue
  end
  if redis.pcall('EXISTS', namespace .. '${long_locks_key}', unpack(queues)) ~= 0 then
    return nil
  end
  local holders = read_holders(#keys)
  -- This list takes over the memory of the first.
  local replies = queues
  for i = 1, #keys do
    if holders[i] ~= argv[2 * i - 1] then
      return nil
    end
    replies[i] = 1
  end
  local has_duplicates = redis.call('DEL', unpack(keys)) < #keys
  if has_duplicates then
    local is_deleted = {}
    for i, key in ipairs(keys) do
      replies[i] = is_deleted[key] and 0 or 1
      is_deleted[key] = true
    end
  end
  return replies, has_duplicates and 'list' or 'all usual'
end

local fast_result, fast_shape
if #KEYS > 1 then
  fast_result, fast_shape = release_fast()
end
if fast_result then
  return fast_result, fast_shape
end
