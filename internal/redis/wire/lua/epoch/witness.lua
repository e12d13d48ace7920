-- This file replaces info.lua on a server whose scripts may not call INFO (R9).
--
-- There a string key, the witness, stands in for master_replid. It holds a number, which Redis stores in
-- the encoding 'int'. An APPEND that is not replicated turns that into 'raw', in this process alone.
-- Every copy of the key, on a replica, in a snapshot or in an append-only file, is 'int' again. So a
-- witness that is not 'raw' shows that the data may have come from elsewhere, and it gets a new number.
--
-- A key that is merely not replicated would not do: snapshots and full synchronisations copy it.

-- store_number sets a key to a number, and returns true if the server keeps that in an encoding other than 'raw'.
--
-- Valkey 9.1 makes an 'int' of a number from a client, a master or a file, but not of one from a script. That gets
-- 'embstr', or 'raw' if the name of the key is too long for it. INCRBY converts it. It is the last resort, because
-- it takes one more permission.
local function store_number(key, number)
  -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
  redis.call('DEL', key)
  redis.call('SET', key, string.format('%.0f', number))
  if redis.call('OBJECT', 'ENCODING', key) == 'raw' then
    redis.pcall('INCRBY', key, '0')
  end
  local encoding = redis.call('OBJECT', 'ENCODING', key)
  return encoding == 'int' or encoding == 'embstr'
end

-- write_witness gives the witness a new number, and makes it 'raw'.
local function write_witness(key)
  local time = redis.call('TIME')
  local old_number = tonumber(redis.call('GET', key)) or 0
  local number = math.max(time[1] * 1000000 + time[2], old_number + 1)
  local copies_differ = store_number(key, number)
  redis.set_repl(redis.REPL_NONE)
  redis.call('APPEND', key, '')
  redis.set_repl(redis.REPL_ALL)
  if not copies_differ or redis.call('OBJECT', 'ENCODING', key) ~= 'raw' then
    -- On this server a copy might pass for the original, so the witness must not stay.
    redis.call('DEL', key)
    error('${witness_unusable}')
  end
end

-- read_info returns those lines of a section of INFO that the witness can stand in for. It calls every
-- server a master. A replica shows itself by refusing the next write.
local function read_info(section)
  if section ~= 'replication' then
    return ''
  end
  local key = namespace .. '${witness_key}'
  if redis.call('OBJECT', 'ENCODING', key) ~= 'raw' then
    write_witness(key)
  end
  return 'role:master\r\nmaster_replid:' .. redis.call('GET', key) .. '\r\n'
end
