//go:build !linux

package job

import "syscall"

// RunIfHelper does nothing, because only on Linux does redlock start helper processes.
func RunIfHelper() {}

// startSupervisor starts the job under a supervisor goroutine. No signal can interrupt that start.
func (j *Job) startSupervisor() (link supervisorLink, interruptedBy syscall.Signal) {
	return j.startSupervisorGoroutine(), 0
}
