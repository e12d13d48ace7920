package redlocktest

import (
	"fmt"
	"time"
)

// PowerLoss stops the node as if its machine had lost power: the server is killed, and what it had written but not
// fsynced is lost. Restart brings back the rest. PowerLoss does nothing to a node that is down, because the kernel
// keeps what a killed server has written.
//
// With the persistence None, PowerLoss is the same as Kill. With Always it truncates nothing, since Redis answers
// only after the fsync; only unanswered writes can be lost. With Everysec the append-only file (AOF) is truncated to
// its length at the last fsync. That length is found by checking the server's fsync thread every ten milliseconds:
//
//   - PowerLoss never removes more than a real power loss could. If it cannot tell whether an fsync was in
//     progress, it removes nothing.
//   - PowerLoss may remove less. The length is read up to ten milliseconds after an fsync has ended, so writes
//     during or just after that fsync survive. After BGREWRITEAOF, nothing is removed until the next start.
//   - PowerLoss removes everything beyond that length, whereas a real disk may keep any part. The data that existed
//     when the server started count as fsynced, and so do the other files of the AOF and their directory.
//
// So the acknowledged writes of up to about a second are lost, or more if fsyncs are slow.
//
// PowerLoss panics without the option Processes. With Everysec it works only on Linux, and only on servers that name
// their threads (Redis since 4.0, and Valkey). Otherwise it returns an error, and the node keeps running.
func (n *Node) PowerLoss() error {
	processes, isProcess := n.server.(*processServer)
	if !isProcess {
		panic("redlocktest: Node.PowerLoss requires the Processes option")
	}
	n.lockLifecycle()
	defer n.unlockLifecycle()
	server := processes.current.Load()
	if err := server.CheckPowerLoss(); err != nil {
		return err
	}
	var err error
	n.disconnectAndStop(func() { err = server.LosePower() })
	return err
}

// SetClock makes the wall clock of the node's machine differ from the real one by offset, for example by time.Hour or
// -time.Minute. An offset of zero corrects the clock. Any drift from ClockRate is added to the offset. The server
// sees the change the next time it reads its clock: TIME and the expiry of keys jump, but the server's timers do not.
// The offset outlasts a restart, and may be set while the node is paused or down.
//
// SetClock panics without the option Faketime or ClockRate. After an error the clock is unchanged.
func (n *Node) SetClock(offset time.Duration) error {
	server, isProcess := n.server.(*processServer)
	if !isProcess || server.current.Load().Clock == nil {
		panic("redlocktest: Node.SetClock requires the Processes and Faketime options")
	}
	n.lockLifecycle()
	defer n.unlockLifecycle()
	if n.closed {
		return errFleetClosed
	}
	if err := server.current.Load().Clock.SetOffset(offset); err != nil {
		return fmt.Errorf("redlocktest: %w", err)
	}
	return nil
}
