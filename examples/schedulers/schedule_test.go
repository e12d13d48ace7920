package schedulers

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // The test must not depend on the system's time zones.

	"github.com/robfig/cron/v3"
	_ "modernc.org/sqlite"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/redlock/schedule"
)

func TestPayInterest(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "bank"))
		require.NoError(d, err)
		defer db.Close()
		_, err = db.Exec("CREATE TABLE payment (due TEXT)")
		require.NoError(d, err)
		fences, err := fence.New(db, fence.SQLite)
		require.NoError(d, err)
		require.NoError(d, fences.Create(d.Context()))
		payInterestFor := func(due time.Time) func(*sql.Tx) error {
			return func(tx *sql.Tx) error {
				_, err := tx.Exec("INSERT INTO payment VALUES (?)", due.Format(time.TimeOnly))
				return err
			}
		}
		d.recipe = func(ctx context.Context, h host) error { return PayInterest(ctx, h.locker, fences, payInterestFor) }
		d.sleepUntil(59 * time.Minute)
		d.startHost()
		d.startHost()
		d.sleepUntil(62 * time.Minute)
		var payments string
		require.NoError(d, db.QueryRow("SELECT group_concat(due) FROM payment").Scan(&payments))
		require.Equal(d, "payments", payments, "01:00:00")
	})
}

// In 2000, the year of the simulated clock, Berlin's clocks skipped from 02:00 to 03:00 on 26 March, and repeated that
// hour on 29 October. Both changes were at 01:00 UTC.
func TestCronExpressionAcrossDaylightSavingChanges(t *testing.T) {
	halfPast, err := cron.ParseStandard("CRON_TZ=Europe/Berlin 30 2,3 * * *")
	require.NoError(t, err)
	for midnight, want := range map[time.Time]string{
		time.Date(2000, time.March, 26, 0, 0, 0, 0, time.UTC):   "[01:30:00]",
		time.Date(2000, time.October, 29, 0, 0, 0, 0, time.UTC): "[00:30:00 01:30:00]",
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(midnight.Add(29 * time.Minute)))
			ctx, cancel := context.WithTimeout(t.Context(), 62*time.Minute)
			defer cancel()
			runs := make(chan string, 10)
			record := func(_ context.Context, run schedule.Occurrence) error {
				runs <- run.Due.Format(time.TimeOnly)
				return nil
			}
			locker := redlocktest.NewLocker(t)
			var callers sync.WaitGroup
			for range 2 {
				callers.Go(func() {
					if err := schedule.Run(ctx, locker, "report", halfPast, record); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			close(runs)
			var got []string
			for due := range runs {
				got = append(got, due)
			}
			require.Equal(t, "due times in UTC", fmt.Sprint(got), want)
		})
	}
}

func TestCronExpressionsThatCannotBeSharedAreRejected(t *testing.T) {
	for expression, message := range map[string]string{
		"@every 1h":              "use schedule.Every",
		"CRON_TZ=UTC 0 0 30 2 *": "no due time",
	} {
		parsed, err := cron.ParseStandard(expression)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		err = schedule.Run(ctx, redlocktest.NewLocker(t), "report", parsed, func(context.Context, schedule.Occurrence) error { return nil })
		cancel()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, message)
	}
}
