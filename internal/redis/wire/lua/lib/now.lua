-- Scripts that deal with readers or queues include this file, so that all their steps see one time.

-- now_micros returns the time in µs. It reads the clock once per script, and keeps that time in
-- cached_micros.
local cached_micros
local function now_micros()
  if not cached_micros then
    local time = redis.call('TIME')
    cached_micros = time[1] * 1000000 + time[2]
  end
  return cached_micros
end

-- now_millis returns the time of now_micros in ms.
local function now_millis()
  return math.floor(now_micros() / 1000)
end
