-- Which of these commands can a script not call on this server? The server may have
-- renamed them, or forbid them in scripts. Without this check, the error would come in
-- the middle of a script, and would not name the command.
-- ARGV   names of commands
-- Reply  those that are missing
local missing = {}
for _, name in ipairs(ARGV) do
  -- Without arguments, nearly all commands do nothing but report that these are missing.
  local said = name == 'INFO' and redis.pcall(name, 'replication') or redis.pcall(name)
  local err = type(said) == 'table' and said.err or ''
  if string.find(err, 'nknown') or string.find(err, 'not allowed from script') then
    missing[#missing + 1] = name
  end
end
return missing
