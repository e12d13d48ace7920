package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// bank is what a payment needs of the payment provider.
//
// If yours takes an idempotency key itself, hand it the customer's: then it
// charges once, whatever you do, and you need no lock. This handler is for one
// that does not, but can be asked what it has done.
type bank interface {
	// Find is the charge that was made under a reference, however recently; zero for none.
	Find(ctx context.Context, reference string) (receipt, error)
	Charge(ctx context.Context, reference string, cents int64) (receipt, error)
}

type receipt struct {
	Charge int64 `json:"charge"`
	Cents  int64 `json:"cents"`
}

// payments is a handler that charges a customer once for each Idempotency-Key,
// on as many servers as there are, however often the customer retries and
// whenever a server dies.
//
// The lock keeps two servers from asking the bank at the same time whether a
// charge was made. It is the bank that is asked, and no ledger of ours: a server
// may die after the charge, before it has written anything down.
//
// What a lock cannot do: a server that is suspended between its last look at
// ctx and the charge, for longer than its lock lives, charges late. Against
// that only the bank can help, with an idempotency key or a token that it
// compares.
type payments struct {
	locker *redlock.Locker
	bank   bank
}

// patience is how long a request waits for another one with its key. After that
// the customer is told to try again.
const patience = 200 * time.Millisecond

func (p *payments) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := r.Header.Get("Idempotency-Key")
	var wanted struct{ Cents int64 }
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&wanted)
	if r.Method != http.MethodPost || key == "" || len(key) > 100 || err != nil || wanted.Cents <= 0 {
		http.Error(w, `want a POST of {"cents": 1250} with an Idempotency-Key of at most 100 bytes`, http.StatusBadRequest)
		return
	}
	var rec receipt
	status := http.StatusOK
	err = p.locker.Do(r.Context(), "payment/"+key, func(ctx context.Context, _ *redlock.Lock) (err error) {
		if rec, err = p.bank.Find(ctx, key); err == nil && rec.Charge == 0 {
			status = http.StatusCreated
			rec, err = p.bank.Charge(ctx, key, wanted.Cents)
		}
		return err
	}, redlock.Wait(patience))
	switch {
	case errors.Is(err, redlock.ErrHeld):
		again(w, "this payment is being made", http.StatusConflict)
	case err != nil: // ErrNoQuorum, ErrLost, the bank: nobody knows how far it came. Whoever asks next finds out.
		again(w, "not known yet: ask again with the same key", http.StatusServiceUnavailable)
	case rec.Cents != wanted.Cents:
		http.Error(w, "this Idempotency-Key belongs to a payment of another amount", http.StatusUnprocessableEntity)
	default:
		w.Header().Set("Content-Type", "application/json")
		if status == http.StatusOK {
			w.Header().Set("Idempotency-Replayed", "true")
		}
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(rec) // the customer may be gone, and asks again
	}
}

func again(w http.ResponseWriter, why string, status int) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, why, status)
}
