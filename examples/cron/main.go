// Cron runs a scheduled job on one of three hosts, not necessarily the same host each time. When a host
// crashes during the job, another takes over. See runner.go for the implementation.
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

const interval = 500 * time.Millisecond // shortened for the demonstration

func main() { stage.Main(schema, scenario) }

func scenario(ctx context.Context, s *stage.Stage) error {
	if _, err := s.DB.Exec(`CREATE TABLE report (due BIGINT NOT NULL)`); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var started atomic.Int64
	var hosts sync.WaitGroup
	for i := range 3 {
		host := s.Host()
		hostCtx, crash := context.WithCancel(ctx)
		defer crash()
		r := runner{host.Locker, s.DB, "report", interval, func(ctx context.Context, tx *sql.Tx, due time.Time) error {
			run := started.Add(1)
			if run > 5 {
				cancel()
				return errors.New("example finished")
			}
			fmt.Printf("host %d starts the run scheduled for %s\n", i+1, due.Format("15:04:05.0"))
			_, err := tx.ExecContext(ctx, `INSERT INTO report VALUES ($1)`, due.UnixMilli())
			if run == 2 {
				fmt.Printf("host %d crashes during the job\n", i+1)
				host.Disconnect()
				crash()
				return errors.New("host crashed")
			}
			return err
		}}
		hosts.Go(func() { r.run(hostCtx) })
	}
	hosts.Wait()

	var reports, runs int
	err := s.DB.QueryRow(`SELECT count(*), (max(due) - min(due)) / $1 + 1 FROM report`, interval.Milliseconds()).Scan(&reports, &runs)
	fmt.Printf("=> %d scheduled runs, %d reports\n", runs, reports)
	if err == nil && (reports != 4 || runs != 4) {
		err = errors.New("expected exactly one report per scheduled run")
	}
	return err
}
