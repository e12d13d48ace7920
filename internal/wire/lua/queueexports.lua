-- This table lists what queue_functions returns; see lazyQueueLua in scripts.go.

exported = {
  acquire_shared = acquire_shared,
  add_more_readers = add_more_readers,
  release_readers = release_readers,
  replace_reader = replace_reader,
  wake_waiters = wake_waiters,
  is_left_to_waiter = is_left_to_waiter,
  allow_writes_when_full = allow_writes_when_full,
}
