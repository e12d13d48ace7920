-- The handoff script includes this file, so that a Locker that has died does not get all permits of a semaphore (R13).
--
-- A permit that was handed off is unconfirmed until its Locker polls. Two limits apply meanwhile:
--   - The Locker's agent lapses soon after its first unconfirmed permit, and only an agent gets permits.
--   - The agent gets at most half of the permits, or three quarters within the first 20 ms, and at least three. A busy
--     semaphore would otherwise lose all before the agent lapses. Lower limits would slow healthy Lockers down.
--
-- The count of unconfirmed permits is stored in the fraction of the agent's score. So it is removed with the
-- agent, and every poll resets it. It is also reset when the Locker hands a permit
-- over, so that a busy Locker need not wait for its next poll.

-- count_unit is a power of two, which a score with a time in ms still stores exactly.
local count_unit = 1 / 1024
local highest_count = 1000
-- longest_agent_lifetime is the longest time in ms for which a poll keeps an agent in the queue.
local longest_agent_lifetime = 3000

-- agent_score returns the score of an agent, or nil if it is not in the queue.
local function agent_score(queue, agent)
  return tonumber(redis.pcall('ZSCORE', queue, agent))
end

local function unconfirmed_count(score)
  return (score - math.floor(score)) / count_unit
end

-- has_too_many_unconfirmed returns true if the agent with this score gets no further permit. now is the time in ms.
local function has_too_many_unconfirmed(score, slots, now)
  local count = unconfirmed_count(score)
  if count < 3 then
    return false
  end
  -- The first unconfirmed permit has set the time at which the agent lapses.
  local since_first = now + math.floor(score) + ${permit_confirmation_timeout}
  local share = since_first < 20 and 3 / 4 or 1 / 2
  return count >= math.min(share * slots, highest_count)
end

-- record_hand_over counts a permit for the agent that receives it, whose score is given. It also confirms the permits
-- of the giver's agent, as a poll would. One command does both, because more would slow a busy semaphore down.
local function record_hand_over(queue, giver, receiver, score, now)
  local count = unconfirmed_count(score)
  local confirmed_score = string.format('%.0f', -now - longest_agent_lifetime)
  if giver ~= receiver then
    -- Scores are negated times, so the higher one lapses first.
    local lapse = math.max(math.floor(score), -now - ${permit_confirmation_timeout})
    local new_score = string.format('%.10f', lapse + (count + 1) * count_unit)
    redis.call('ZADD', queue, 'XX', confirmed_score, giver, new_score, receiver)
  elseif count > 0 then
    redis.call('ZADD', queue, 'XX', confirmed_score, giver)
  end
end
