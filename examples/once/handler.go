package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// bank is the interface to the payment provider.
//
// If your provider supports idempotency keys, forward the customer's key instead. The provider then deduplicates
// charges, and no lock is needed. This handler is for providers that only support looking up earlier charges.
type bank interface {
	// Find returns the charge with the given reference, or the zero value if there is none. It must reflect even
	// the most recent charges.
	Find(ctx context.Context, reference string) (receipt, error)
	Charge(ctx context.Context, reference string, cents int64) (receipt, error)
}

type receipt struct {
	Charge int64 `json:"charge"`
	Cents  int64 `json:"cents"`
}

// payments is an HTTP handler that charges once per Idempotency-Key across any number of servers, even if customers
// retry or servers crash.
//
// The lock prevents two servers from checking for an existing charge concurrently. The handler queries the bank
// rather than a local ledger, because a server may crash after charging but before recording the charge.
//
// If a server is suspended after its last check of ctx and resumes after its lock has expired, it still submits the
// charge. Only the bank can prevent this, by checking an idempotency key or a fencing token.
type payments struct {
	locker *redlock.Locker
	bank   bank
}

// lockTimeout is how long a request waits for another request with the same key before asking the customer to
// retry.
const lockTimeout = 200 * time.Millisecond

func (p *payments) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := r.Header.Get("Idempotency-Key")
	var req struct{ Cents int64 }
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&req)
	if r.Method != http.MethodPost || key == "" || len(key) > 100 || err != nil || req.Cents <= 0 {
		http.Error(w, `expected a POST body such as {"cents": 1250} with an Idempotency-Key of at most 100 bytes`, http.StatusBadRequest)
		return
	}
	var rec receipt
	status := http.StatusOK
	err = p.locker.Do(r.Context(), "payment/"+key, func(ctx context.Context, _ *redlock.Lock) (err error) {
		if rec, err = p.bank.Find(ctx, key); err == nil && rec.Charge == 0 {
			status = http.StatusCreated
			rec, err = p.bank.Charge(ctx, key, req.Cents)
		}
		return err
	}, redlock.Wait(lockTimeout))
	switch {
	case errors.Is(err, redlock.ErrHeld):
		retryLater(w, "payment already in progress", http.StatusConflict)
	case err != nil: // After ErrNoQuorum, ErrLost or a bank error, the outcome is unknown until a retry.
		retryLater(w, "payment status unknown: retry with the same key", http.StatusServiceUnavailable)
	case rec.Cents != req.Cents:
		http.Error(w, "this Idempotency-Key was already used with a different amount", http.StatusUnprocessableEntity)
	default:
		w.Header().Set("Content-Type", "application/json")
		if status == http.StatusOK {
			w.Header().Set("Idempotency-Replayed", "true")
		}
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(rec) // If the connection was lost, the customer retries.
	}
}

func retryLater(w http.ResponseWriter, message string, status int) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, message, status)
}
