-- This script deletes each key that holds its value, and wakes the first waiter. Comparing and
-- deleting are one step.
--
-- KEYS[1…n]   the keys of the locks
-- ARGV[1…]    for each lock: the holder's value; and '' or the old value that a failed Resume has
--               replaced. The old value is restored for the time that it had left, unless it was
--               released meanwhile
-- Result      a list with one of these for each lock: 1 if the key was deleted or restored; 0 if it
--               did not hold the value; or an error of Redis

local replies = {}
local released_keys = {}
local queues = {}
local is_released = {}
-- leaving_readers has, by key, the values of the readers to release, their positions in the batch, and
-- the value in the key.
local leaving_readers = {}

-- report_missing returns 0 for a value that was not in its key. If a Resume has replaced the value,
-- that Resume can no longer restore it.
local function report_missing(key, value)
  local replacement = replacement_key(key, value)
  if type(redis.pcall('GET', replacement)) == 'string' then
    redis.call('DEL', replacement)
  end
  return 0
end

-- release_reader_group releases the readers of a key that were collected so far.
local function release_reader_group(key)
  local group = leaving_readers[key]
  leaving_readers[key] = nil
  for j, reply in ipairs(group and queue_functions().release_readers(key, group.values, group.holder) or {}) do
    replies[group.locks[j]] = reply == 0 and report_missing(key, group.values[j]) or reply
  end
end

for i = 1, #KEYS do
  local key = KEYS[i]
  local value, restore_value = ARGV[2 * i - 1], ARGV[2 * i]
  local for_reader = string.sub(value, ${reader_mark_position}, ${reader_mark_position}) == '~'
  if leaving_readers[key] and (restore_value ~= '' or not for_reader) then
    -- Readers that came earlier in the batch must leave first.
    release_reader_group(key)
  end
  -- ttl_source is the key whose remaining life the restored value gets.
  local ttl_source = key
  if restore_value ~= '' then
    queue_functions().allow_writes_when_full(key)
    local replacement = redis.pcall('GET', replacement_key(key, restore_value))
    if replacement == value then
      ttl_source = replacement_key(key, restore_value)
    end
    if replacement ~= value and type(replacement) ~= 'table' then
      -- A table is an error: the user may not read the record, and then the value is restored anyway.
      restore_value = ''
    end
  end
  local group_to_join = for_reader and restore_value == '' and leaving_readers[key]
  local holder = not group_to_join and not is_released[key] and redis.pcall('GET', key)
  if holder ~= value and type(holder) == 'string' and string.find(holder, '${barrier_marker}', 1, true) then
    holder = queue_functions().lift_barrier(key, holder)
  end
  if group_to_join then
    table.insert(group_to_join.values, value)
    table.insert(group_to_join.locks, i)
  elseif holder ~= value and type(holder) == 'table' then
    -- The key has another type, which must not prevent the release of the other locks.
    replies[i] = holder
  elseif for_reader and restore_value ~= '' then
    replies[i] = queue_functions().replace_reader(key, value, restore_value, redis.call('PTTL', ttl_source)) and 1 or report_missing(key, value)
  elseif for_reader then
    leaving_readers[key] = {values = {value}, locks = {i}, holder = holder}
  elseif holder ~= value then
    replies[i] = report_missing(key, value)
  elseif restore_value ~= '' then
    -- PTTL is 0 in a key's last ms, and SET refuses 0.
    redis.call('SET', key, restore_value, 'PX', math.max(1, redis.call('PTTL', ttl_source)))
    replies[i] = 1
  else
    replies[i], is_released[key] = 1, true
    released_keys[#released_keys + 1] = key
    local queue, slots_queue = queue_key(key)
    queues[#queues + 1] = queue
    if slots_queue then
      table.insert(queues, slots_queue)
      table.insert(queues, vacancies_key(slots_queue))
    end
  end
  if ttl_source ~= key and replies[i] == 1 then
    -- The old value is back in its key, so its own release would not look for the record of the replacement.
    redis.call('DEL', ttl_source)
  end
end
for key in pairs(leaving_readers) do
  release_reader_group(key)
end
if #released_keys > 0 then
  redis.call('DEL', unpack(released_keys))
end
local shape = 'all usual'
for i = 1, #replies do
  if replies[i] ~= 1 then
    shape = 'list'
  end
end
-- Usually nobody waits and no lock is long, and one command shows both. An error means that the user may
-- not read these keys.
local existing = redis.pcall('EXISTS', long_locks_key, unpack(queues))
if existing == 0 then
  return replies, shape
end
local has_long_locks = redis.pcall('EXISTS', long_locks_key) == 1
for i, key in ipairs(has_long_locks and KEYS or {}) do
  local value = ARGV[2 * i - 1]
  -- The value of a failed Resume gets no tombstone. A node that has missed this release still holds the
  -- lock under that value, and the release of a catch-up would not restore the old one.
  local undoes_resume = ARGV[2 * i] ~= ''
  local was_listed = remove_entry_of(long_locks_key, key, value, not undoes_resume and released_mark or nil)
  if was_listed and replies[i] == 0 then
    queue_functions().leave_barrier(key, value)
  end
end
-- EXISTS has counted the list too. If that was all that it found, there is no queue.
local may_have_waiters = not (has_long_locks and existing == 1)
for _, key in ipairs(may_have_waiters and released_keys or {}) do
  queue_functions().wake_waiters(key)
end
return replies, shape
