-- This file derives further keys from that of a queue. Their fixed parts come from package keyspace.

-- vacancies_key returns the key that lists the free slots of a large semaphore, given the key of its
-- queue; see vacancies.lua.
local function vacancies_key(queue)
  return queue .. '${vacancies_suffix}'
end

-- replacement_key returns the key that records by which value a Resume has replaced this one. While
-- that record exists, a failed Resume may restore the old value. A release of the old value deletes
-- the record.
local function replacement_key(key, value)
  return queue_key(key) .. ':' .. value
end
