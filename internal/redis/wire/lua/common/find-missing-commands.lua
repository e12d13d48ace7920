-- This script finds the commands that scripts cannot call on this server, because they are renamed or
-- forbidden. Without this check such a command would fail in the middle of a script, with an error
-- that does not name it.
--
-- ARGV[1…]    the names of commands
-- Result      the names of those that are missing

local missing = {}
for _, name in ipairs(ARGV) do
  -- Without arguments, nearly all commands do nothing but report that these are missing.
  local result = name == 'INFO' and redis.pcall(name, 'replication') or redis.pcall(name)
  local err = type(result) == 'table' and result.err or ''
  if string.find(err, 'nknown') or string.find(err, 'not allowed from script') then
    missing[#missing + 1] = name
  end
end
return missing
