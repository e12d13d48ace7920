-- This script sets each free key to its value. A reader also gets a key that other readers share,
-- unless a writer waits for it (R15). One call takes a whole batch, so the guard is checked once, and
-- in the same step as every grant (R9).
--
-- KEYS[1…n]   the keys of the locks
-- KEYS[n+1…]  the epoch and the counters, with guard or fencing
-- ARGV[1]     the TTL in ms
-- ARGV[2]     '1' with fencing, else ''
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the eviction state; see evictions.lua
-- ARGV[6]     the standing, followed by the number of slots if the keys are guessed; see Acquire in package protocol
-- ARGV[7…]    for each lock: the holder's value, the number of its counter, and the proposed token
-- Result      a list with one of these for each lock:
--             the token (0 without fencing) if the key holds the value now. That includes a key that
--               held it before, because clients repeat a request after a lost reply;
--             {PTTL, value} of the holder, or {-2, ''} if the key is left to a waiter. For a guessed slot, the
--               result of list-free-slots.lua follows;
--             an error of Redis; or the abstention that guard returns

-- find_raised returns the set of the granted locks whose counters a ZADD has raised to their proposals,
-- given how many changes it has reported. It returns nil if that cannot be known.
--
-- If as many counters equal their proposals as were raised, those are the raised ones. That does not hold
-- if two locks share a counter. ZADD may count it twice, which would hide another counter that was at its
-- proposal before. That proposal is a token which was given out already.
local function find_raised(counters, granted, proposals, raised)
  local is_used = {}
  local at_proposal = {}
  local count = 0
  for _, i in ipairs(granted) do
    local member = ARGV[3 * i + 5]
    if is_used[member] then
      return nil
    end
    is_used[member] = true
    if tonumber(redis.call('ZSCORE', counters, member)) == proposals[i] then
      at_proposal[i] = true
      count = count + 1
    end
  end
  return count == raised and at_proposal or nil
end

-- raise_counters does what raise_counter does, for all granted keys, and stores their tokens in
-- replies. It needs only one command if every counter is below its proposal.
local function raise_counters(counters, granted, replies, floor, max_token)
  local members = {}
  local all_in_range = #granted > 1
  for position = 1, #granted do
    local i = granted[position]
    local proposal_text = ARGV[3 * i + 6]
    local proposal = proposal_text + 0
    replies[i] = proposal
    all_in_range = all_in_range and proposal > floor and proposal <= max_token
    members[2 * position - 1] = proposal_text
    members[2 * position] = ARGV[3 * i + 5]
  end
  local raised = raised_by_fast_path or all_in_range and redis.call('ZADD', counters, 'GT', 'CH', unpack(members)) or 0
  if raised == #granted then
    return
  end
  local was_raised = raised > 0 and find_raised(counters, granted, replies, raised) or {}
  for _, i in ipairs(granted) do
    if not was_raised[i] then
      replies[i] = raise_counter(counters, ARGV[3 * i + 5], ARGV[3 * i + 6], floor, max_token)
    end
  end
end

local fencing = ARGV[2] ~= ''
local n = (#ARGV - 6) / 3
local standing, slots = string.match(ARGV[6], '^(%a*)(%d*)$')
local has_waiters = may_yield_to_waiters(standing, n)
local replies = {}
-- Counting evictions is slow, so it is not repeated if the fast path has already found none.
-- set_by_fast_path is a number, possibly 0, only if the node has passed that check.
local eviction_to_check = set_by_fast_path and '' or ARGV[5]
local abstention, floor, max_ttl = guard(KEYS[n + 1], ARGV[3], ARGV[4], eviction_to_check)
local max_token = fencing and not abstention and token_cap()
-- granted lists the locks that writers got. Their tokens are made together at the end.
local granted = {}
-- first_reader has, by key, the first reader that got in while any reader may join. later_readers has
-- the readers after it, which one ZADD adds at the end.
local first_reader, later_readers = {}, {}
-- large_holders has, by key, the values that are too long to report. Reading megabytes takes milliseconds, so the
-- other locks of the batch do not repeat that.
local large_holders = {}
for i = 1, n do
  local key = KEYS[i]
  local value = ARGV[3 * i + 4]
  local holder = nil
  local for_reader = false
  local had_readers = false
  local admits_readers = false
  if abstention then
    holder = abstention
  elseif i <= (set_by_fast_path or 0) then
    holder = value
  elseif large_holders[key] then
    holder = large_holders[key]
  elseif string.sub(value, ${reader_mark_position}, ${reader_mark_position}) == '~' then
    for_reader = true
    if first_reader[key] then
      table.insert(later_readers[key], value)
    else
      holder, had_readers, admits_readers = queue_functions().acquire_shared(key, value, ARGV[1], standing)
    end
  elseif has_waiters and queue_functions().is_left_to_waiter(key, standing) then
    holder = false
  elseif not redis.call('SET', key, value, 'NX', 'PX', ARGV[1]) then
    -- A key of another type causes an error, which must not hide the earlier grants of the batch.
    holder = redis.pcall('GET', key)
  end
  if holder and type(holder) == 'table' then
    replies[i] = holder
  elseif holder ~= nil and holder ~= value then
    replies[i] = {redis.call('PTTL', key), cut_value(holder) or ''}
    if holder and replies[i][2] ~= holder then
      large_holders[key] = holder
    end
  elseif first_reader[key] then
    replies[i] = replies[first_reader[key]]
  elseif not fencing then
    replies[i] = 0
  elseif for_reader then
    replies[i] = (had_readers and share_counter or raise_counter)(KEYS[n + 2], ARGV[3 * i + 5], ARGV[3 * i + 6], floor, max_token)
  else
    granted[#granted + 1] = i
  end
  if admits_readers and type(replies[i]) == 'number' then
    first_reader[key], later_readers[key] = i, {}
  end
end
for key, values in pairs(later_readers) do
  if #values > 0 then
    queue_functions().add_more_readers(key, values, ARGV[1])
  end
end
if #granted > 0 then
  raise_counters(KEYS[n + 2], granted, replies, floor, max_token)
end
if not abstention and tonumber(ARGV[1]) > max_ttl then
  for i = 1, n do
    if type(replies[i]) == 'number' then
      long_lock_functions().grant_long_lock(KEYS[i], ARGV[3 * i + 4], ARGV[1], ARGV[5])
    end
  end
end
local shape = 'all usual'
for i = 1, n do
  local proposal = fencing and ARGV[3 * i + 6] + 0 or 0
  if replies[i] ~= proposal then
    shape = 'list'
  end
  local is_refusal = type(replies[i]) == 'table' and type(replies[i][1]) == 'number'
  if is_refusal and slots ~= '' then
    queue_functions().add_listing(replies[i], KEYS[i], slots)
  end
end
return replies, shape
