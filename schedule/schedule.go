package schedule

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// Schedule determines when a job is due. A parsed github.com/robfig/cron expression is a Schedule.
//
// All hosts must compute the same due times. [Run] therefore rejects a schedule that counts from the time of the call,
// such as cron's "@every 1h". It also rejects a schedule that depends on the host's time zone, unless that zone is UTC.
// Start a cron expression with its zone, as in "CRON_TZ=Europe/Berlin 0 9 * * *".
type Schedule interface {
	// Next returns the first due time after t, or the zero time if there is none.
	Next(t time.Time) time.Time
}

// Every returns a schedule that is due at each multiple of interval in UTC. For example, Every(time.Hour) is due on the
// hour, and Every(24*time.Hour) at midnight UTC. [Run] rejects an interval below 10 ms.
func Every(interval time.Duration) Schedule { return every(interval) }

type every time.Duration

// minInterval catches an interval whose unit was omitted.
const minInterval = every(10 * time.Millisecond)

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// checkSchedule returns an error if the schedule never fires, or if hosts could disagree about its due times.
func checkSchedule(s Schedule, now time.Time) error {
	if interval, isEvery := s.(every); isEvery && interval < minInterval {
		return fmt.Errorf("the interval %v is shorter than %v", time.Duration(interval), time.Duration(minInterval))
	}
	due := s.Next(now.UTC())
	if !due.After(now) {
		return errors.New("the schedule has no due time in the future")
	}
	if !s.Next(due.UTC().Add(-time.Nanosecond)).Equal(due) {
		return errors.New("the schedule counts from the current time, so every host would run the job: use schedule.Every")
	}
	for _, t := range sampleTimes(now) {
		if !s.Next(t).Equal(s.Next(t.UTC())) {
			return errors.New("the schedule depends on this host's time zone: name a zone, as in CRON_TZ=Europe/Berlin")
		}
	}
	return nil
}

// shortestInterval estimates the shortest time between two runs.
func shortestInterval(s Schedule, now time.Time) time.Duration {
	shortest := time.Duration(math.MaxInt64)
	for _, t := range sampleTimes(now.Add(-time.Hour)) {
		due := s.Next(t.UTC())
		if interval := s.Next(due.UTC()).Sub(due); !due.IsZero() && interval > 0 {
			shortest = min(shortest, interval)
		}
	}
	return shortest
}

// sampleTimes returns times in a year that cover each hour of the week, and both summer and winter time.
func sampleTimes(first time.Time) (times []time.Time) {
	for i := range 7 * 24 {
		times = append(times, first.Add(time.Duration(i)*53*time.Hour))
	}
	return times
}
