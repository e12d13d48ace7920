// Package ladder shows that the checkers find the flaws of well-known Redis locks. Each lock is a rung of a ladder. The
// rungs lead from a bare SETNX on one server to a lock with a renewing watchdog, and then to a majority without and
// with the restart guard. Each rung improves on the one below, but has a flaw that a schedule shows on real servers.
// The exception is the last rung: it is this library, and must pass every schedule.
//
// The lower rungs contain their usual mistakes on purpose. Do not use them as locks.
//
// # How long a lock counts as held
//
// A lock counts as held for as long as its user would rely on it. Below the watchdog rung, a holder does not track
// time. It works until it unlocks, even if the key has expired, so Until lies in the far future. With the watchdog, a
// holder relies on the lock as Redisson's users do: for one TTL from the acquisition or the last confirmed renewal.
// That TTL runs on the holder's clock from just before the command was sent. The holder is also told when a renewal
// finds the lock gone.
package ladder
