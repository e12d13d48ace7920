-- This table lists what queue_functions returns in the scripts that acquire; see lazyQueueLua in scripts.go.

local exports = {
  acquire_shared = acquire_shared,
  add_more_readers = add_more_readers,
  is_left_to_waiter = is_left_to_waiter,
}
