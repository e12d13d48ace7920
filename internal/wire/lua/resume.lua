-- Replace the old holder of a key by a new one, with a full TTL. A reader can also replace
-- a writer; other readers may join it then. (R15)
-- KEYS[1]  the lock's key       KEYS[2]  epoch       KEYS[3]  counters
-- ARGV[1]  the new value        ARGV[2]  TTL in ms
-- ARGV[3]  the guess for guard, or '' without it     ARGV[4]  N
-- ARGV[5]  the name's counter, or '' without fencing ARGV[6]  proposal in µs
-- ARGV[7]  the old value        ARGV[8]  eviction, see evictions.lua
-- Reply    as acquire's for one lock, or {'resuming'} if another Resume has replaced the
--          old value, and may still put it back
local no, floor = guard(KEYS[2], ARGV[3], ARGV[4], ARGV[2], ARGV[8])
local uncovered = no and no[1] == 'long' and tonumber(ARGV[2]) <= longest(no[2]) -- as a renewal: see extend.lua
if uncovered then
  no, floor = guard(KEYS[2], ARGV[3], ARGV[4], 0, ARGV[8])
end
if no then
  return no
end
local key, value, old = KEYS[1], ARGV[1], ARGV[7]
local had = old ~= marker and holds(key, old)
if not had and not holds(key, value) then
  local heir = redis.pcall('GET', heir_of(key, old)) -- pcall: the user may not read it
  if type(heir) == 'string' and holds(key, heir) then
    return {'resuming'}
  end
  return {redis.call('PTTL', key), redis.call('GET', key) or ''}
end
though_full(key)
if uncovered then
  in_use(ARGV[2], ARGV[8])
end
if had then -- the note lives for as long as the old value would, or for a TTL if that is for ever
  local left = shared(old) and left_of(key, old) or redis.call('PTTL', key)
  redis.pcall('SET', heir_of(key, old), value, 'PX', left < 0 and ARGV[2] or math.max(1, left))
end
if not shared(value) then
  redis.call('SET', key, value, 'PX', ARGV[2])
else
  join(key, value, ARGV[2])
  if shared(old) then
    redis.call('ZREM', readers_of(key), old)
    mark(key)
  else
    local queue = queue_of(key)
    purge(queue)
    wake_in(queue, key, 0, true) -- the readers that waited for the writer
  end
end
if ARGV[5] == '' then
  return 0
end
return raise(KEYS[3], ARGV[5], ARGV[6], floor, cap())
