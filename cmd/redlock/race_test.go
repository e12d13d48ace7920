//go:build race

package main

// The program under test is built without the race detector, which would make a demo too slow to show anything.
func init() { buildSeparateBinary = true }
