-- This file reads and formats the epoch (R9). It must follow epoch-fields.lua.

-- read_epoch returns the epoch in a key as a table, or nil if there is none:
--   identity    the master_replid of the data for which it was written
--   max_ttl     the MaxTTL in ms
--   n           the layout, as text
--   admitted    the start of the quarantine in ms, by the node's clock
--   quarantine  the length of the quarantine in ms
--   floor       the token floor in µs, or nil until the node has caught up (R10)
local function read_epoch(key)
  local identity, max_ttl, n, admitted, quarantine, floor = read_epoch_fields(key)
  if not identity then
    return nil
  end
  -- Adding 0 parses a number once, and tonumber would parse it twice.
  return {
    identity = identity,
    max_ttl = max_ttl + 0,
    n = n,
    admitted = admitted + 0,
    quarantine = quarantine + 0,
    floor = floor ~= '' and floor + 0 or nil,
  }
end

-- format_epoch returns the text in which an epoch is stored.
local function format_epoch(epoch)
  local floor = epoch.floor and string.format('%.0f', epoch.floor) or ''
  return string.format('${epoch_format}', epoch.identity, epoch.max_ttl, epoch.n, epoch.admitted, epoch.quarantine, floor)
end
