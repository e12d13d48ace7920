//go:build linux

package fencing_test

import (
	"database/sql"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/internal/test/require"
)

// BenchmarkCost alternates between an unfenced and a fenced transaction, each of which reads and updates one row. It
// reports the median latency of each, and the median of their ratios.
func BenchmarkCost(b *testing.B) {
	for _, c := range []struct {
		name string
		open func(testing.TB) database
	}{{postgres.name, postgres.newDatabase}, {mariaDB.name, mariaDB.newDatabase}, {"sqlite", newSQLite}} {
		b.Run(c.name, func(b *testing.B) {
			db := c.open(b)
			fences := db.mustCreateFences(b)
			microseconds := func(run func() error) float64 {
				start := time.Now()
				require.NoError(b, run())
				return float64(time.Since(start)) / float64(time.Microsecond)
			}
			var unfenced, fenced, ratios []float64
			for i := uint64(0); b.Loop(); i++ {
				holder := fence.Remote(fmt.Sprint("orders/", i%1000), olderToken+i)
				without := microseconds(func() error { return db.inTransaction(b.Context(), sql.LevelDefault, deposit) })
				with := microseconds(func() error { return fences.Tx(b.Context(), holder, deposit) })
				unfenced = append(unfenced, without)
				fenced = append(fenced, with)
				ratios = append(ratios, with/without)
			}
			b.ReportMetric(0, "ns/op") // The mean of a pair of transactions is of no interest.
			b.ReportMetric(median(unfenced), "unfenced-µs")
			b.ReportMetric(median(fenced), "fenced-µs")
			b.ReportMetric(median(ratios), "ratio")
		})
	}
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
