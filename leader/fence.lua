-- Execute one command for a leader, unless a later leader has used the same KEYS[1].
-- KEYS[1]  the largest token so far; absent before the first
-- KEYS[2…] the keys of the command, if the client may be a cluster client or a pipeline
-- ARGV[1]  the token of this leader, or empty to only compare KEYS[1] with ARGV[2]
-- ARGV[2]  what the client expects KEYS[1] to be, since one of its hooks may rewrite keys
-- ARGV[3]  the number of keys that the command has; absent without a token, so that any prefix is reported
-- ARGV[4…] those keys, followed by the command
-- Reply    the reply of the command, or one of these errors:
--          PREFIXED <prefix>  the command was not executed, because its keys may lack a hook's prefix
--          DEPOSED            the command was not executed, because the token is too low
--          ERR                the command was not executed, because the token or KEYS[1] is invalid
--          INEXACT            the command was executed, but an integer of its reply was rounded
--
-- Lua rounds integers from 2^53 on, and does so before the script sees a reply. So tokens
-- are compared as text, and the large integers of counters and bit fields are read again
-- and returned as text.

-- mayBeRounded reports whether a reply contains, at any depth, an integer so large that Lua may have rounded
-- it.
local function mayBeRounded(reply)
  if type(reply) == 'table' then
    for _, element in ipairs(reply) do
      if mayBeRounded(element) then
        return true
      end
    end
  end
  return type(reply) == 'number' and math.abs(reply) >= 2^53
end

-- executeCounter executes a command, such as INCR, that replies with the number that it has stored. The
-- remaining arguments are a command that reads the number as text, which is used if the reply may be rounded.
local function executeCounter(command, ...)
  local reply = redis.pcall(unpack(command))
  if mayBeRounded(reply) then
    local text = redis.pcall(...)
    if type(text) == 'string' then
      return text
    end
  end
  return reply
end

-- halvesToDecimal returns high * 2^32 + low as text, for a sum of at least a million in magnitude. It splits
-- 2^32 into 4294 * 10^6 + 967296, so that no product reaches 2^53.
local function halvesToDecimal(high, low)
  if high < 0 then
    return '-' .. halvesToDecimal(-high, -low)
  end
  local units = high * 967296 + low
  local millions = high * 4294 + math.floor(units / 1e6)
  return string.format('%.0f%06.0f', millions, units % 1e6)
end

local function appendAll(list, words)
  for _, word in ipairs(words) do
    list[#list + 1] = word
  end
end

-- halfReadsFor returns two BITFIELD GET operations for a field that is too wide for a Lua number: one for the
-- high bits and one for the low 32 bits. It returns nil for a narrower or malformed field.
local function halfReadsFor(encoding, offset)
  local sign, digits = string.match(encoding or '', '^([iuIU])(%d+)$')
  local hashPrefix, position = string.match(offset or '', '^(#?)(%d+)$')
  local width = tonumber(digits or '0')
  if width <= 53 or not position then
    return nil
  end
  local firstBit = tonumber(position)
  if hashPrefix == '#' then
    firstBit = firstBit * width
  end
  return {
    'GET', sign .. (width - 32), string.format('%.0f', firstBit),
    'GET', 'u32', string.format('%.0f', firstBit + width - 32),
  }
end

-- addHalfReads returns a copy of a BITFIELD command in which each operation on a wide field is accompanied by
-- reads of the two halves of that field. The halves cannot be read after the command, since later operations
-- may overwrite them. The second result has an entry for each reply of the original command: the index of that
-- reply among the replies of the copy and, for a wide field, the index of the high half.
local function addHalfReads(command)
  local wordCounts = {OVERFLOW = 2, GET = 3, SET = 4, INCRBY = 4}
  local extended = {command[1], command[2]}
  local replyIndexes = {}
  local replyCount = 0
  local start = 3
  while start <= #command do
    local name = string.upper(command[start])
    local last = math.min(start + (wordCounts[name] or 1) - 1, #command)
    local operation = {unpack(command, start, last)}
    local halves = halfReadsFor(operation[2], operation[3])
    if name == 'OVERFLOW' then
      appendAll(extended, operation)
    elseif not halves then
      appendAll(extended, operation)
      replyIndexes[#replyIndexes + 1] = {reply = replyCount + 1}
      replyCount = replyCount + 1
    elseif name == 'INCRBY' and #operation == 4 then -- INCRBY replies with the new value.
      appendAll(extended, operation)
      appendAll(extended, halves)
      replyIndexes[#replyIndexes + 1] = {reply = replyCount + 1, halves = replyCount + 2}
      replyCount = replyCount + 3
    else -- GET and SET reply with the old value.
      appendAll(extended, halves)
      appendAll(extended, operation)
      replyIndexes[#replyIndexes + 1] = {reply = replyCount + 3, halves = replyCount + 1}
      replyCount = replyCount + 3
    end
    start = last + 1
  end
  return extended, replyIndexes
end

-- executeBitfield executes BITFIELD or BITFIELD_RO, and returns large integers as text. All operations are
-- sent as one command, so that the server checks them all before the first write.
local function executeBitfield(command)
  local extended, replyIndexes = addHalfReads(command)
  if #extended > 7900 then -- A script cannot pass on 8,000 words.
    return redis.pcall(unpack(command))
  end
  local extendedReply = redis.pcall(unpack(extended))
  if extendedReply.err then
    return extendedReply
  end
  local reply = {}
  for i, indexes in ipairs(replyIndexes) do
    reply[i] = extendedReply[indexes.reply]
    if indexes.halves and mayBeRounded(reply[i]) then
      reply[i] = halvesToDecimal(extendedReply[indexes.halves], extendedReply[indexes.halves + 1])
    end
  end
  return reply
end

-- execute executes any command, and returns the large integers of counters and bit fields as text.
local function execute(command)
  local name = string.upper(command[1] or '')
  if name == 'INCR' or name == 'INCRBY' or name == 'DECR' or name == 'DECRBY' then
    return executeCounter(command, 'GET', command[2])
  elseif name == 'HINCRBY' then
    return executeCounter(command, 'HGET', command[2], command[3])
  elseif name == 'BITFIELD' or name == 'BITFIELD_RO' then
    return executeBitfield(command)
  end
  return redis.pcall(unpack(command))
end

-- commandKeysHavePrefix reports whether all keys of the command are declared and start with a hook's prefix. A
-- declared key must have the prefix twice: once from the application, and once from the hook. A pipeline depends
-- on this check, because it cannot send the script again after PREFIXED.
local function commandKeysHavePrefix(prefix)
  if #KEYS - 1 ~= tonumber(ARGV[3]) then
    return false
  end
  for i = 2, #KEYS do
    if string.sub(KEYS[i], 1, 2 * #prefix) ~= prefix .. prefix then
      return false
    end
  end
  return true
end

local token, expectedKey = ARGV[1], ARGV[2]
if KEYS[1] ~= expectedKey then
  local prefix = string.sub(KEYS[1], 1, -#expectedKey - 1)
  if prefix .. expectedKey ~= KEYS[1] then
    return redis.error_reply('PREFIXED <>') -- The hook does more than add a prefix.
  end
  if not commandKeysHavePrefix(prefix) then
    return redis.error_reply('PREFIXED <' .. prefix .. '>')
  end
end
if token == '' then
  return false
end
if token == '0' then
  return redis.error_reply('ERR the token is 0, which is not a valid fencing token')
end
local commandStart = 4 + tonumber(ARGV[3])
for i = 4, commandStart - 1 do
  if ARGV[i] == KEYS[1] then
    return redis.error_reply('ERR the command uses the fence key: keep the token and the data in separate keys')
  end
end
local largestToken = redis.call('GET', KEYS[1]) or ''
if string.find(largestToken, '%D') then
  return redis.error_reply('ERR the fence key stores a value that is not a token: choose an unused key')
end
if #largestToken > #token or (#largestToken == #token and largestToken > token) then
  return redis.error_reply('DEPOSED token ' .. token .. ' is below ' .. largestToken)
end
-- unpack fails if the command has too many words, so it must run before the first write.
local command = {unpack(ARGV, commandStart)}
if largestToken ~= token then
  redis.call('SET', KEYS[1], token)
end
local reply = execute(command)
if mayBeRounded(reply) then
  return redis.error_reply('INEXACT the command was executed, but its reply has an integer of 2^53 or more')
end
return reply
