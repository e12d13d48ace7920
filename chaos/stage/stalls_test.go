package stage

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// suspendableLog is a log whose clock can jump ahead, as it appears to do in a process that was suspended.
type suspendableLog struct {
	*history.Log
	suspended atomic.Int64
}

func (l *suspendableLog) Now() time.Duration { return l.Log.Now() + time.Duration(l.suspended.Load()) }

func TestOnlyDelaysAboveTheToleranceAreRecordedAsStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tolerance = 20 * time.Millisecond
		log := &suspendableLog{Log: history.NewLog(nil)}
		stop := recordStalls(log, tolerance)
		// The last suspension ends just before the recorder is stopped.
		for _, suspension := range []time.Duration{tolerance, time.Second, 2 * time.Second} {
			time.Sleep(101 * time.Millisecond)
			log.suspended.Add(int64(suspension))
		}
		stop()

		var got []string
		for _, r := range log.Records() {
			got = append(got, fmt.Sprint(r.Kind, " ", r.Call, " ", r.Return))
		}
		if want := "[stall 230ms 1.23s stall 1.33s 3.323s]"; fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	})
}
