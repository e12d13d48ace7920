package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm lets one goroutine sleep precisely without blocking a thread. On Linux, Go's timers wake an idle process up to
// a millisecond late, because epoll has millisecond resolution. A timerfd wakes it on time.
type alarm struct {
	fd   int // File.Fd might make the file block a thread.
	file *os.File
}

func newAlarm() (*alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &alarm{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

func (a *alarm) sleep(d time.Duration) error {
	if d <= 0 {
		return nil // A zero value would disarm the timer.
	}
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := a.file.Read(expirations[:])
	return err
}

func (a *alarm) close() { _ = a.file.Close() }
