package main

import (
	"encoding/gob"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
)

// runSupervisor is the main function of a supervisor process. Its argument is the descriptor of
// its socket to redlock. It writes nowhere else: its standard streams are only there for the job.
func runSupervisor() {
	fd, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		return
	}
	syscall.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), "redlock")
	reports := gob.NewEncoder(socket)
	messages := gob.NewDecoder(socket)

	runtime.LockOSThread() // The kernel kills the command when the thread that started it ends.
	adoptOrphans()
	ownSignals := make(chan os.Signal, 16)
	listen(ownSignals)
	wake := newAlarm()
	wake.addBootTimer()

	// A report fails only if redlock is dead, which the end of its orders tells.
	_ = reports.Encode(jobReport{})
	var spec jobSpec
	if err := messages.Decode(&spec); err != nil {
		return
	}
	notices := make(chan string, maxNotices)
	reported := make(chan struct{})
	go func() {
		defer close(reported)
		for notice := range notices {
			_ = reports.Encode(jobReport{Notice: notice})
		}
	}()

	s := newSupervisor(spec, notices)
	if s.start(procfs{}) {
		leaveJobControl(spec)
		drain(ownSignals) // The job has not got what came before its start.
		s.run(readOrders(messages), ownSignals, wake)
	}
	close(notices)
	<-reported
	_ = reports.Encode(jobReport{Outcome: &s.outcome})
}

// leaveJobControl keeps the supervisor running when redlock's process group is stopped or
// killed. It comes after the start of the command, which inherits the group and ignored signals.
//
// Where the job shares the group of redlock, a new group in the same session would not do.
// With a parent there, the job's group would never count as orphaned, and Ctrl-Z would stop it
// even where no shell can continue it, as under "ssh -t host redlock exec …".
func leaveJobControl(spec jobSpec) {
	if !spec.OwnGroup {
		_, _ = syscall.Setsid() // It fails only for the leader of a group.
	}
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
}

// readOrders returns a channel that is closed when redlock has ended.
func readOrders(messages *gob.Decoder) <-chan jobOrder {
	orders := make(chan jobOrder)
	go func() {
		defer close(orders)
		for {
			var order jobOrder
			if err := messages.Decode(&order); err != nil {
				return
			}
			orders <- order
		}
	}()
	return orders
}

// drain discards what waits in a channel that has no other reader.
func drain[T any](waiting chan T) {
	for len(waiting) > 0 {
		<-waiting
	}
}
