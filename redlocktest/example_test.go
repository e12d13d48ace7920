package redlocktest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// t is a placeholder for the parameter of a test function.
var t *testing.T

// This test starts five masters, then kills one and pauses another.
func ExampleNew() {
	// func TestSurvivesAMinority(t *testing.T) {
	fleet := redlocktest.New(t, 5)

	clients := fleet.Clients() // Pass these to redlock.New or any other code that uses Redis.
	fleet.Node(0).Kill()       // refuses connections
	fleet.Node(1).Pause()      // accepts requests but never responds

	written := 0
	for _, c := range clients {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		if c.Set(ctx, "k", "v", time.Minute).Err() == nil {
			written++
		}
		cancel()
	}
	if written != 3 {
		t.Errorf("%d nodes responded, want 3", written)
	}

	fleet.Node(1).Resume()
	if err := fleet.Node(0).Restart(); err != nil { // The node restarts without data.
		t.Fatal(err)
	}
	// }
}

// In a synctest bubble, piped nodes use simulated time, so an hour-long sleep returns immediately.
func ExamplePiped() {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		c := fleet.Clients()[0]
		c.Set(t.Context(), "k", "v", time.Hour)

		fleet.Node(0).Delay(5 * time.Millisecond)
		begin := time.Now()
		c.Get(t.Context(), "k")
		if took := time.Since(begin); took != 10*time.Millisecond {
			t.Errorf("a round trip took %v", took)
		}

		time.Sleep(time.Hour)
		if left := fleet.Keys("*"); len(left) > 0 {
			t.Errorf("not expired: %v", left)
		}
	})
}

func ExampleStart() {
	fleet, err := redlocktest.Start(3)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer fleet.Close()

	ctx := context.Background()
	for _, c := range fleet.Clients() {
		c.Set(ctx, "lock:invoice", "me", time.Minute)
	}
	fleet.Node(2).Kill()
	fmt.Println(fleet.Keys("lock:*"))
	// Output: map[lock:invoice:[0 1]]
}
