//go:build race

package racecrash

import "runtime"

func init() {
	On = true
	runtime.GOMAXPROCS(1)
}
