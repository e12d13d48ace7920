// Package ladder demonstrates that the chaos suite detects the flaws in well-known Redis lock designs. The designs form
// a ladder of increasingly robust steps, or rungs: from a plain SETNX on one server, through a lock renewed by a
// watchdog, to a quorum lock without and then with the restart guard. Each rung except the last has a flaw that a
// scripted sequence of events, called a schedule, reproduces on real servers. The last rung is this library, which must
// pass every schedule.
//
// The other rungs are deliberately incorrect. Do not use them in applications.
//
// # Lock validity
//
// A lock is considered held for as long as an application would rely on it. In the designs before the watchdog, the
// holder does not track expiry. It keeps working until it unlocks, even if the key has expired, so Until returns a time
// in the distant future.
//
// With the watchdog, as in Redisson, the holder relies on the lock for one TTL after the acquisition or the last
// confirmed renewal. The TTL is measured on the holder's clock, starting just before the command is sent. The holder is
// also notified if a renewal detects that the lock was lost.
package ladder
