-- Execute one command for a leader, unless a later leader has used the same KEYS[1].
-- KEYS[1]  the largest token so far; absent before the first
-- ARGV[1]  the token of this leader      ARGV[2…]  the command
-- Reply    the reply of the command; the error DEPOSED if it was not executed; the error
--          INEXACT if it was, but an integer of its reply is lost
--
-- Lua rounds integers from 2^53 on, and does so before the script sees a reply. So tokens
-- are compared as text, and the large integers of counters and bit fields are read again
-- and returned as text.

-- mayBeRounded reports whether a reply has a large integer at any depth.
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

-- counter executes a command that replies with the number that it has stored. The other
-- arguments are the command that reads this number as text.
local function counter(command, ...)
  local reply = redis.pcall(unpack(command))
  if mayBeRounded(reply) then
    local text = redis.pcall(...)
    if type(text) == 'string' then
      return text
    end
  end
  return reply
end

-- decimal returns high * 2^32 + low as text, for a sum of at least a million in magnitude.
-- It splits 2^32 into 4294 * 10^6 + 967296, so that no product reaches 2^53.
local function decimal(high, low)
  if high < 0 then
    return '-' .. decimal(-high, -low)
  end
  local units = high * 967296 + low
  local millions = high * 4294 + math.floor(units / 1e6)
  return string.format('%.0f%06.0f', millions, units % 1e6)
end

local function append(list, words)
  for _, word in ipairs(words) do
    list[#list + 1] = word
  end
end

-- readHalves returns two GET operations for a field that is too wide for Lua: one for its
-- high bits and one for its low 32. It returns nil for any other field, also a malformed one.
local function readHalves(encoding, offset)
  local sign, digits = string.match(encoding or '', '^([iuIU])(%d+)$')
  local multiplied, position = string.match(offset or '', '^(#?)(%d+)$')
  local width = tonumber(digits or '0')
  if width <= 53 or not position then
    return nil
  end
  local first = tonumber(position)
  if multiplied == '#' then
    first = first * width
  end
  return {
    'GET', sign .. (width - 32), string.format('%.0f', first),
    'GET', 'u32', string.format('%.0f', first + width - 32),
  }
end

-- withHalves returns a BITFIELD command in which each operation on a wide field is joined
-- by reads of its halves. The fields cannot be read afterwards, since later operations may
-- overwrite them. The second result has an entry for each reply of the original command:
-- the index of that reply in the new one, and the index of its halves if it has any.
local function withHalves(command)
  local wordsOf = {OVERFLOW = 2, GET = 3, SET = 4, INCRBY = 4}
  local extended, places, replies = {command[1], command[2]}, {}, 0
  local at = 3
  while at <= #command do
    local name = string.upper(command[at])
    local last = math.min(at + (wordsOf[name] or 1) - 1, #command)
    local operation = {unpack(command, at, last)}
    local halves = readHalves(operation[2], operation[3])
    if name == 'OVERFLOW' then
      append(extended, operation)
    elseif not halves then
      append(extended, operation)
      places[#places + 1] = {reply = replies + 1}
      replies = replies + 1
    elseif name == 'INCRBY' and #operation == 4 then -- It replies with the new value.
      append(extended, operation)
      append(extended, halves)
      places[#places + 1] = {reply = replies + 1, halves = replies + 2}
      replies = replies + 3
    else -- GET and SET reply with the old value.
      append(extended, halves)
      append(extended, operation)
      places[#places + 1] = {reply = replies + 3, halves = replies + 1}
      replies = replies + 3
    end
    at = last + 1
  end
  return extended, places
end

-- bitfield executes BITFIELD or BITFIELD_RO. It stays one command, so that the server checks
-- all operations before the first write.
local function bitfield(command)
  local extended, places = withHalves(command)
  if #extended > 7900 then -- A script cannot pass on 8,000 words.
    return redis.pcall(unpack(command))
  end
  local all = redis.pcall(unpack(extended))
  if all.err then
    return all
  end
  local reply = {}
  for i, place in ipairs(places) do
    reply[i] = all[place.reply]
    if place.halves and mayBeRounded(reply[i]) then
      reply[i] = decimal(all[place.halves], all[place.halves + 1])
    end
  end
  return reply
end

local function execute(command)
  local name = string.upper(command[1] or '')
  if name == 'INCR' or name == 'INCRBY' or name == 'DECR' or name == 'DECRBY' then
    return counter(command, 'GET', command[2])
  elseif name == 'HINCRBY' then
    return counter(command, 'HGET', command[2], command[3])
  elseif name == 'BITFIELD' or name == 'BITFIELD_RO' then
    return bitfield(command)
  end
  return redis.pcall(unpack(command))
end

local token = ARGV[1]
local seen = redis.call('GET', KEYS[1]) or ''
if #seen > #token or (#seen == #token and seen > token) then
  return redis.error_reply('DEPOSED token ' .. token .. ' is below ' .. seen)
end
local command = {unpack(ARGV, 2)} -- It fails for too many words, so it comes before the first write.
if seen ~= token then
  redis.call('SET', KEYS[1], token)
end
local reply = execute(command)
if mayBeRounded(reply) then
  return redis.error_reply('INEXACT the command was executed, but its reply has an integer of 2^53 or more')
end
return reply
