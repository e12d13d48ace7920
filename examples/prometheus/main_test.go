package main

import (
	"context"
	"fmt"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

// The metrics report successful acquisitions and a node that is down.
func TestMetricsPage(t *testing.T) {
	want := regexp.MustCompile(`(?s)\nredlock_acquire_seconds_count{outcome="ok"} [1-9].*\nredlock_node_up{\S+} 0\n`)
	err := stage.Run("", func(ctx context.Context, s *stage.Stage) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute) // guards against hangs
		defer cancel()
		for server := observe(ctx, s); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			page := httptest.NewRecorder()
			server.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			if want.Match(page.Body.Bytes()) {
				return nil
			}
		}
		return fmt.Errorf("the page never matches %s", want)
	})
	if err != nil {
		t.Error(err)
	}
}
