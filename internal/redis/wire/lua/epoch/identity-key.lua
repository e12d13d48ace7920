-- This file names the key that quarantine.lua and replicas.lua share.
--
-- The identity record is a string key: run_id|master_replid, from when the epoch was last valid. Behind Sentinel
-- the key holds the Sentinel record instead.

local identity_key = namespace .. '${identity_key}'
