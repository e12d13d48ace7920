-- This file builds the result that tells a client whether the node votes, and which TTLs are in use (R9).

-- report_status takes the results of check_vote for a node with an epoch. It returns {MaxTTL, 1 if the node
-- votes, the longest TTL of an unlisted lock here, that of a long lock or 0}. The abstention follows, or
-- else the token floor, which differs after each quarantine. A final 1 follows if the node lists placeholders.
local function report_status(abstention, epoch, lists_placeholders)
  local longest_unlisted, longest_long = report_ttls(epoch.max_ttl)
  local detail = abstention or string.format('%.0f', epoch.floor)
  return {epoch.max_ttl, abstention and 0 or 1, longest_unlisted, longest_long, detail, lists_placeholders and 1 or nil}
end
