-- Scripts that must change nothing begin with this file. check_vote brings its records up to date, and here it
-- reaches the same verdict without those writes.

local is_write = {SET = true, DEL = true}

-- without_writes returns a function that passes all other commands on to run_command.
local function without_writes(run_command)
  return function(command, ...)
    if is_write[command] then
      return true
    end
    return run_command(command, ...)
  end
end

local redis = {call = without_writes(redis.call), pcall = without_writes(redis.pcall)}
