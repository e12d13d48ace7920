// Cron runs a job at its times on one of three replicas, the same or another each time:
// see runner.go. One of them dies in the middle of the job, and another one does it.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

const every = 500 * time.Millisecond // a minute, in a hurry

func main() { stage.Main(schema, play) }

func play(ctx context.Context, s *stage.Stage) error {
	if _, err := s.DB.Exec(`CREATE TABLE report (due BIGINT NOT NULL)`); err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	var begun atomic.Int64
	var replicas sync.WaitGroup
	for i := range 3 {
		host := s.Host()
		life, die := context.WithCancel(ctx)
		defer die()
		r := runner{host.Locker, s.DB, "report", every, func(ctx context.Context, tx *sql.Tx, due time.Time) error {
			run := begun.Add(1)
			if run > 5 {
				end()
				return errors.New("enough")
			}
			fmt.Printf("replica %d begins the run of %s\n", i+1, due.Format("15:04:05.0"))
			_, err := tx.ExecContext(ctx, `INSERT INTO report VALUES ($1)`, due.UnixMilli())
			if run == 2 {
				fmt.Printf("replica %d dies with the job half done\n", i+1)
				host.CutOff()
				die()
				return errors.New("dead")
			}
			return err
		}}
		replicas.Go(func() { r.run(life) })
	}
	replicas.Wait()

	var reports, times int
	err := s.DB.QueryRow(`SELECT count(*), (max(due) - min(due)) / $1 + 1 FROM report`, every.Milliseconds()).Scan(&reports, &times)
	fmt.Printf("=> %d times, %d reports\n", times, reports)
	if err == nil && (reports != 4 || times != 4) {
		err = errors.New("the job was not run once each time")
	}
	return err
}
