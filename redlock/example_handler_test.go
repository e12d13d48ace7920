package redlock_test

import (
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// oneAtATime serializes requests for the same path. If Redis is unavailable, it serves them without a lock.
func oneAtATime(locker *redlock.Locker, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		lock, err := locker.Lock(r.Context(), "render:"+r.URL.Path, redlock.Wait(time.Second), redlock.FailOnNoQuorum())
		switch {
		case err == nil:
			defer lock.Unlock(r.Context())
		case errors.Is(err, redlock.ErrNoQuorum) && r.Context().Err() == nil:
			log.Print("continuing without the lock: ", err)
		default:
			http.Error(w, "try again", http.StatusServiceUnavailable)
			return
		}
		next(w, r)
	}
}

// This HTTP handler uses a lock only to avoid duplicate work, so it continues without the lock when Redis is
// unavailable. Another client may still hold the lock, so the work must be safe to run twice. If Redis hangs, requests
// block for the full Wait duration until the Locker detects that the nodes are unresponsive.
func ExampleLocker_Lock_httpHandler() {
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	locker, err := redlock.NewUniversal(fleet.Node(0).Client(), redlock.WithKeyPrefix("lock:"), redlock.WithBestEffort())
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	render := func(http.ResponseWriter, *http.Request) { fmt.Println("rendering") }
	serve := func(next http.HandlerFunc) int {
		response := httptest.NewRecorder()
		oneAtATime(locker, next)(response, httptest.NewRequest(http.MethodGet, "/thumbnails/42", nil))
		return response.Code
	}

	serve(func(http.ResponseWriter, *http.Request) {
		fmt.Println("during another request:", serve(render))
	})
	fmt.Println("after that request:", serve(render))
	fleet.Node(0).Kill()
	fmt.Println("while Redis is down:", serve(render))
	// Output:
	// during another request: 503
	// rendering
	// after that request: 200
	// rendering
	// while Redis is down: 200
}
