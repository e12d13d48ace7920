-- queue_of returns the key of the queue for a lock's key. QueueKey in listen.go does the same.
-- The key may also be a slot of a semaphore: then it returns that queue and the slot too.
local function queue_of(key)
  local tag = string.find(key, '{', 1, true) and string.match(key, '{(.-)}')
  if not tag or tag == '' then
    return '${queue_prefix}{' .. key .. '}'
  end
  local own = '${queue_prefix}:' .. key -- with "::", or "{x}" would use the queue of "x"
  local family, slot = string.match(key, '^(.*${family_suffix}):(%d%d?%d?%d?)$')
  if not family or string.find(slot, '^0%d') then
    return own
  end
  return own, '${queue_prefix}' .. family, tonumber(slot)
end

-- vacancies_of returns the key that lists the free slots of a large semaphore, from the key
-- of its queue. See vacancies.lua.
local function vacancies_of(queue)
  return queue .. '${vacancies_suffix}'
end

-- heir_of returns the key that names the value which a Resume has put in the place of this
-- one. While it is there, the Resume may fail and put the old value back. Whoever releases
-- the old value deletes it.
local function heir_of(key, value)
  return queue_of(key) .. ':' .. value
end
