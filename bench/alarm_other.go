//go:build !linux

package main

import "time"

// alarm lets one goroutine sleep. With kqueue, Go's timers are precise enough.
type alarm struct{}

func newAlarm() (*alarm, error) { return &alarm{}, nil }

func (*alarm) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (*alarm) close() {}
