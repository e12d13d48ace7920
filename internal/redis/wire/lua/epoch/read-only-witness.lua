-- Scripts that must change nothing include this file under the witness guard. witness.lua gives a witness that is
-- not 'raw' a new number. Here it gets one that no epoch has, without a write.

local read_or_write_witness = read_info

local function read_info(section)
  if section == 'replication' and redis.call('OBJECT', 'ENCODING', namespace .. '${witness_key}') ~= 'raw' then
    return 'role:master\r\nmaster_replid:0\r\n'
  end
  return read_or_write_witness(section)
end
