// Package ladder has the locks that people build on one Redis before they come
// to a majority, from a bare SETNX to a watchdog, and then that majority
// without and with the restart guard. Each rung mends what the one below it
// gets wrong, and has a flaw of its own, which a schedule shows on real
// servers. The last is this library, in which nothing may be found.
//
// The rungs are what their users would write, mistakes included: none of them
// is to be used.
//
// # What a holder believes
//
// A lock is believed for as long as its user would. On the rungs below the
// watchdog nobody counts the time: whoever has acquired goes on until he has
// unlocked, whatever the key's expiry (Until is for ever). With the watchdog the
// holder reckons as Redisson's users do: a TTL from the last renewal that was
// confirmed, or from the acquisition, by his own clock from before the command
// was sent; and he is told when a renewal finds the lock gone.
package ladder
