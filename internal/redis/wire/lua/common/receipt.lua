-- This file ends the script of every operation, whose other code is the function run. It puts the receipt of the
-- command into the result, so that the client can tell that result from any other (R21).
--
-- The last argument is the receipt, or '' to get the result of run as it is. A script for several locks returns a
-- list, and says so with a second value: 'all usual' if each lock has the usual grant, and otherwise 'list'. The
-- usual grant is the proposed token for an acquire, and 1 for an extension or a release.
--
-- Result      for 'all usual', the list with the receipt in place of its first element;
--             for 'list', the list with {receipt - i, element} in place of its i-th element;
--             an error of Redis as it is; or else {receipt, result}

local receipt = table.remove(ARGV)
local result, shape = run()
if receipt == '' then
  return result
end
receipt = receipt + 0
if shape == 'all usual' then
  result[1] = receipt
elseif shape == 'list' then
  for i = 1, #result do
    result[i] = {receipt - i, result[i]}
  end
elseif type(result) ~= 'table' or not result.err then
  result = {receipt, result}
end
return result
