// Package work is the work that each program does under its lock. All programs take the name of the lock as their first
// argument, followed by the addresses of the nodes.
package work

import (
	"context"
	"fmt"
	"os"
	"time"
)

const (
	step     = 10 * time.Millisecond
	stopTime = 50 * time.Millisecond
)

// Run works until ctx is cancelled, and needs about 50 ms to stop. It prints a line for each step, so that the output
// shows when it was working even if the process is killed.
func Run(ctx context.Context) {
	for ctx.Err() == nil {
		report("working")
		time.Sleep(step)
	}
	time.Sleep(stopTime)
	report("stopped")
}

func report(state string) { fmt.Println(os.Getpid(), time.Now().UnixNano(), state) }
