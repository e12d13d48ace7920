package supervisor

import (
	"testing"
	"time"
)

// The alarm fires by the boot clock even if Go's timer has an hour left, as after the machine was suspended.
func TestAlarmFollowsTheBootClock(t *testing.T) {
	a := newAlarm()
	<-a.rings // A new alarm rings once.
	a.addBootTimer()
	deadline := Now() + 20*time.Millisecond
	a.set(deadline, deadline-time.Hour)
	select {
	case <-a.rings:
		if early := deadline - Now(); early > 0 {
			t.Errorf("the alarm fired %v too early", early)
		}
	case <-time.After(30 * time.Second):
		t.Error("the alarm did not fire")
	}
}
