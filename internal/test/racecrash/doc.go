// Package racecrash keeps tests that use testing/synctest from crashing under -race. Importing it sets GOMAXPROCS to 1
// in race builds, and has no effect otherwise.
//
// If a timer in a bubble is due while no goroutine waits for it, the next goroutine that inspects it fires it. The race
// detector has one context for all timers of a bubble. When two goroutines fire timers in parallel, it crashes with
// SIGSEGV or "ThreadSanitizer: CHECK failed". This occurs in Go 1.26.8; see also golang/go#78156.
package racecrash

// On reports whether the race detector is enabled, which makes tests about ten times slower.
var On bool
