-- This file is in the prelude of the scripts of a client without the restart guard, whose node may be a whole cluster.
--
-- To save commands, scripts name the keys of several hash slots in one EXISTS or DEL. A cluster refuses that, and
-- the scripts expect it. But Valkey 9.1.2 then also refuses each command of every later script, whoever sends it,
-- until it restarts. So from Valkey 9 on, such a command is sent key by key. A script cannot find out cheaply whether
-- its server is in cluster mode, so this also happens where it is not.

local redis = redis
if (rawget(redis, 'VALKEY_VERSION_NUM') or 0) >= 0x090000 then
  -- hashed_part returns the part of a key that determines its hash slot.
  local function hashed_part(key)
    return string.match(key, '^[^{]*{([^}]+)}') or key
  end

  local function share_hash_slot(keys)
    local first = hashed_part(keys[1])
    for i = 2, #keys do
      if hashed_part(keys[i]) ~= first then
        return false
      end
    end
    return true
  end

  -- count_key_by_key returns the sum of a command's replies, or the first error.
  local function count_key_by_key(call, command, keys)
    local count = 0
    for _, key in ipairs(keys) do
      local reply = call(command, key)
      if type(reply) ~= 'number' then
        return reply
      end
      count = count + reply
    end
    return count
  end

  local function within_hash_slots(call)
    return function(command, ...)
      local counts_several_keys = (command == 'EXISTS' or command == 'DEL') and select('#', ...) > 1
      if counts_several_keys and not share_hash_slot({...}) then
        return count_key_by_key(call, command, {...})
      end
      return call(command, ...)
    end
  end

  local replacements = {
    call = within_hash_slots(redis.call),
    pcall = within_hash_slots(redis.pcall),
    acl_check_cmd = redis.acl_check_cmd, -- Scripts look for this one with rawget.
  }
  redis = setmetatable(replacements, {__index = redis})
end
