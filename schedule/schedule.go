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
// hour, and Every(24*time.Hour) at midnight UTC. [Run] rejects an interval below 100 ms, because each
// run takes several round trips to the nodes.
func Every(interval time.Duration) Schedule { return every(interval) }

type every time.Duration

const minInterval = every(100 * time.Millisecond)

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// next returns the first due time after t in UTC, or the zero time if the schedule has ended.
func next(s Schedule, t time.Time) time.Time {
	// During a daylight saving change in some zones, robfig/cron returns a time that is not after its argument.
	for step := time.Duration(0); step <= 2*time.Hour; step += time.Minute {
		if due := s.Next(t.Add(step).UTC()); due.IsZero() || due.After(t) {
			return due.UTC()
		}
	}
	return time.Time{}
}

const forever = time.Duration(math.MaxInt64)

// intervalAfter returns the time from one due time to the next.
func intervalAfter(s Schedule, due time.Time) time.Duration {
	following := next(s, due)
	if following.IsZero() {
		return forever
	}
	return following.Sub(due)
}

// checkSchedule returns an error if the schedule never fires, or if hosts could disagree about its due times.
func checkSchedule(s Schedule, now time.Time) error {
	if interval, isEvery := s.(every); isEvery && interval < minInterval {
		return fmt.Errorf("the interval %v is shorter than %v", time.Duration(interval), time.Duration(minInterval))
	}
	due := next(s, now)
	if due.IsZero() {
		return errors.New("the schedule has no due time in the future")
	}
	if !next(s, due.Add(-time.Nanosecond)).Equal(due) {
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
	shortest := forever
	for _, t := range sampleTimes(now.Add(-time.Hour)) {
		if due := next(s, t); !due.IsZero() {
			shortest = min(shortest, intervalAfter(s, due))
		}
	}
	return shortest
}

// sampleTimes returns times that are spread over a year, and over the days of the week, hours, minutes and seconds.
func sampleTimes(first time.Time) (times []time.Time) {
	const step = 53*time.Hour + 7*time.Minute + 13*time.Second
	for i := range time.Duration(166) {
		times = append(times, first.Add(i*step))
	}
	return times
}
