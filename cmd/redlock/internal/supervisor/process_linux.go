package supervisor

import (
	"encoding/gob"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/proctree"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
)

// Main is the main function of a supervisor process. The last argument of the process is the file
// descriptor of its socket to redlock. The supervisor writes only to that socket, and has standard
// streams only to pass them on to the job.
func Main() {
	fd, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		return
	}
	syscall.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), "redlock")
	toRedlock := gob.NewEncoder(socket)
	fromRedlock := gob.NewDecoder(socket)

	runtime.LockOSThread() // The kernel kills the command when the thread that started it ends.
	proctree.AdoptOrphans()
	ownSignals := make(chan os.Signal, 16)
	signals.NotifyForwarded(ownSignals)
	deadlineAlarm := newAlarm()
	deadlineAlarm.addBootTimer()

	// Sending a report fails only if redlock has died, which the supervisor notices when it reads.
	_ = toRedlock.Encode(Report{})
	var spec Spec
	if err := fromRedlock.Decode(&spec); err != nil {
		return
	}
	notices := make(chan string, MaxPendingNotices)
	noticesSent := make(chan struct{})
	go func() {
		defer close(noticesSent)
		for notice := range notices {
			_ = toRedlock.Encode(Report{Notice: notice})
		}
	}()

	s := newSupervisor(spec, notices)
	if s.startJob(proctree.Procfs{}) {
		detachFromRedlockProcessGroup(spec)
		chans.Drain(ownSignals) // Signals that arrived before the job started cannot have reached the job.
		s.run(readUpdates(fromRedlock), ownSignals, deadlineAlarm)
	}
	close(notices)
	<-noticesSent
	_ = toRedlock.Encode(Report{Outcome: &s.outcome})
}

// detachFromRedlockProcessGroup makes sure that the supervisor keeps running when redlock's process group is stopped or
// killed. It must be called after the command has started, because the command would otherwise inherit the
// new process group and the ignored signals.
//
// If the job shares redlock's group, the supervisor needs a new session, not just a new group. The kernel
// ignores Ctrl-Z for an orphaned process group, which no shell could resume, as under "ssh -t host redlock
// exec …". With a supervisor in another group of the same session, the job's group would never count as
// orphaned.
func detachFromRedlockProcessGroup(spec Spec) {
	if !spec.OwnGroup {
		_, _ = syscall.Setsid() // Setsid fails only for the leader of a group, which this process is not.
	}
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
}

// readUpdates returns a channel with the updates from redlock. The channel is closed when redlock has ended.
func readUpdates(fromRedlock *gob.Decoder) <-chan Update {
	updates := make(chan Update)
	go func() {
		defer close(updates)
		for {
			var update Update
			if err := fromRedlock.Decode(&update); err != nil {
				return
			}
			updates <- update
		}
	}()
	return updates
}
