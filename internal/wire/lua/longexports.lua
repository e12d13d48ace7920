-- This table lists what long_lock_functions returns; see lazyLongLocksLua in scripts.go.

local exports = {
  grant_long_lock = grant_long_lock,
  list_long_lock = list_long_lock,
}
