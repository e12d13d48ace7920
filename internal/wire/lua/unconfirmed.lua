-- pass.lua includes this file, so that a Locker that has died does not get all permits of a semaphore (R13).
--
-- A permit that was handed over is unconfirmed until its Locker polls. Two limits apply meanwhile:
--   - The Locker's agent lapses soon after its first unconfirmed permit, and only an agent gets permits.
--   - The agent gets at most half of the permits, rounded up, or three if that is more. A busy semaphore would
--     otherwise lose all before the agent lapses. A lower limit would slow healthy Lockers down.
--
-- The count of unconfirmed permits is stored in the fraction of the agent's score. So it is removed with the
-- agent, and every poll resets it, even that of an older client. It is also reset when the Locker hands a permit
-- over, so that a busy Locker need not wait for its next poll.

-- count_unit is a power of two, which a score with a time in ms still stores exactly.
local count_unit = 1 / 1024
local highest_count = 1000

-- agent_score returns the score of an agent, or nil if it is not in the queue.
local function agent_score(queue, agent)
  local score = redis.pcall('ZSCORE', queue, agent)
  return type(score) == 'string' and tonumber(score) or nil
end

local function unconfirmed_count(score)
  return (score - math.floor(score)) / count_unit
end

local function has_too_many_unconfirmed(score, slots)
  return unconfirmed_count(score) >= math.min(math.max(3, slots / 2), highest_count)
end

-- add_unconfirmed records a hand-over to an agent. Scores are negated times, so the higher one lapses first.
local function add_unconfirmed(queue, agent, score)
  local lapse = math.max(math.floor(score), tonumber(lapse_score(${permit_confirmation_timeout})))
  local count = unconfirmed_count(score) + 1
  redis.call('ZADD', queue, 'XX', string.format('%.10f', lapse + count * count_unit), agent)
end

local function reset_unconfirmed(queue, agent)
  local score = agent_score(queue, agent)
  if score and unconfirmed_count(score) > 0 then
    redis.call('ZADD', queue, 'XX', string.format('%.0f', math.floor(score)), agent)
  end
end
