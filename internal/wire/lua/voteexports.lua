-- This table lists what vote_details returns; see lazyVoteLua in scripts.go.

local exports = {
  adopt_identity = adopt_identity,
  check_quarantine = check_quarantine,
  check_replicas = check_replicas,
  evicted_ever = evicted_ever,
  evicted_since_epoch = evicted_since_epoch,
  evicts_records = evicts_records,
  is_about_replicas = is_about_replicas,
  longest_lag = longest_lag,
  proven_lag = proven_lag,
}
