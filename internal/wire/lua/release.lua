-- Delete each key if it holds our value, and tell the first waiter. Comparing and deleting
-- are one step.
-- KEYS[1…n]  the locks' keys
-- ARGV       for each lock: the holder's value; and the value that a Resume replaced by it,
--            or ''. That one is put back for the time it had left, unless it was released
--            meanwhile
-- Reply      for each lock: 1 if the key was deleted or got the other value, 0 if it did
--            not hold our value, or an error of Redis
local replies, mine, queues, gone = {}, {}, {}, {}
local parting = {} -- by key: its readers that leave, which of the locks they are, and what it holds

-- missing notes that a lock was not there, so that a Resume that has replaced it does not
-- put it back.
local function missing(key, value)
  local heir = heir_of(key, value)
  if type(redis.pcall('GET', heir)) == 'string' then
    redis.call('DEL', heir)
  end
  return 0
end

local function leave_together(key)
  local group = parting[key]
  parting[key] = nil
  for j, reply in ipairs(group and queue_functions().part(key, group.values, group.holder) or {}) do
    replies[group.locks[j]] = reply == 0 and missing(key, group.values[j]) or reply
  end
end

for i, key in ipairs(KEYS) do
  local value, other = ARGV[2 * i - 1], ARGV[2 * i]
  local reads = string.sub(value, 12, 12) == '~'
  if parting[key] and (other ~= '' or not reads) then
    leave_together(key) -- those that came first
  end
  local note = key -- whose time the old value gets
  if other ~= '' then
    queue_functions().though_full(key)
    local heir = redis.pcall('GET', heir_of(key, other))
    if heir == value then
      note = heir_of(key, other)
    end
    if heir ~= value and type(heir) ~= 'table' then -- an error: the user may not read it
      other = ''
    end
  end
  local with = reads and other == '' and parting[key]
  local holder = not with and not gone[key] and redis.pcall('GET', key)
  if with then
    table.insert(with.values, value)
    table.insert(with.locks, i)
  elseif type(holder) == 'table' then -- a key of another type must not prevent the release of the others
    replies[i] = holder
  elseif reads and other ~= '' then
    replies[i] = queue_functions().swap(key, value, other, redis.call('PTTL', note)) and 1 or missing(key, value)
  elseif reads then
    parting[key] = {values = {value}, locks = {i}, holder = holder}
  elseif holder ~= value then
    replies[i] = missing(key, value)
  elseif other ~= '' then
    redis.call('SET', key, other, 'PX', math.max(1, redis.call('PTTL', note))) -- 0 in its last ms, which SET refuses
    replies[i] = 1
  else
    replies[i], gone[key] = 1, true
    mine[#mine + 1] = key
    local queue, slots_queue = queue_of(key)
    table.insert(queues, queue)
    if slots_queue then
      table.insert(queues, slots_queue)
      table.insert(queues, vacancies_of(slots_queue))
    end
  end
end
for key in pairs(parting) do
  leave_together(key)
end
if #mine > 0 then
  redis.call('DEL', unpack(mine))
  -- Usually nobody waits, so there is no queue. An error means that the user may not read it.
  if redis.pcall('EXISTS', unpack(queues)) ~= 0 then
    for _, key in ipairs(mine) do
      queue_functions().wake(key)
    end
  end
end
return replies
