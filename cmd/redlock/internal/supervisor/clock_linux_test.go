package supervisor

import (
	"testing"
	"time"
)

// The alarm rings by the boot clock although Go's timer is far from due, as after a suspension of the machine.
func TestAlarmFollowsTheBootClock(t *testing.T) {
	a := newAlarm()
	<-a.rings // A new alarm rings once.
	a.addBootTimer()
	deadline := Now() + 20*time.Millisecond
	a.set(deadline, deadline-time.Hour)
	select {
	case <-a.rings:
		if early := deadline - Now(); early > 0 {
			t.Errorf("it rang %v too early", early)
		}
	case <-time.After(30 * time.Second):
		t.Error("it did not ring")
	}
}
