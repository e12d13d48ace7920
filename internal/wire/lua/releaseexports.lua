-- This table lists what queue_functions returns in release.lua; see lazyReleaseLua in scripts.go.

local exports = {
  release_readers = release_readers,
  replace_reader = replace_reader,
  wake_waiters = wake_waiters,
  lift_barrier = lift_barrier,
  leave_barrier = leave_barrier,
  allow_writes_when_full = allow_writes_when_full,
}
