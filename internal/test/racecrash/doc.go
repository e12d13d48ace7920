// Package racecrash keeps tests that use testing/synctest from crashing under
// -race: imported, it gives the process one processor, and without -race does
// nothing.
//
// A timer in a bubble that is due while nobody waits for it is fired by the
// goroutine that looks at it. The race detector has one context for all timers
// of a bubble, and when two goroutines do that at one moment on two processors
// it dies with SIGSEGV or "ThreadSanitizer: CHECK failed". So in Go 1.26.8;
// compare golang/go#78156, open when this was written.
package racecrash

// On says that the race detector is on, which makes all ten times slower.
var On bool
