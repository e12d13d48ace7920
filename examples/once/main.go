// Once demonstrates an HTTP payment handler that charges once per Idempotency-Key, despite duplicate requests and
// servers that crash before or after the charge. See handler.go for the implementation.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

func main() { stage.Main("", scenario) }

func scenario(_ context.Context, s *stage.Stage) error {
	b := &simpleBank{receipts: map[string]receipt{}}
	server := func(h *stage.Host) http.Handler { return &payments{h.Locker, b} }
	one := s.Host()
	two := s.Host()
	other := server(s.Host())

	fmt.Println("A: the customer retries on another server while the first request is in progress")
	b.before = func() { pay(other, "A", 1250, http.StatusServiceUnavailable) }
	pay(server(one), "A", 1250, retryable...)
	pay(other, "A", 1250, retryable...)

	fmt.Println("B: the server crashes before the charge")
	b.before = one.Disconnect
	b.crashes = true
	for b.before != nil { // Retry until a request reaches Charge, which clears the hook.
		post(server(one), "B", 1250)
	}
	pay(other, "B", 1250, retryable...)

	fmt.Println("C: the server crashes after the charge, and the customer first retries with a different amount")
	b.before = two.Disconnect
	for b.before != nil {
		post(server(two), "C", 1250)
	}
	pay(other, "C", 2000, retryable...)
	pay(other, "C", 1250, retryable...)

	fmt.Printf("=> %d payments, %d charges\n", len(b.receipts), b.charges)
	if b.charges != 3 {
		return errors.New("expected exactly one charge per payment")
	}
	return nil
}

var retryable = []int{http.StatusConflict, http.StatusServiceUnavailable}

// pay simulates a customer who retries on the given status codes.
func pay(server http.Handler, key string, cents int, retry ...int) {
	response := post(server, key, cents)
	for slices.Contains(retry, response.Code) {
		response = post(server, key, cents)
	}
	fmt.Printf("  %d cents: %d %s", cents, response.Code, response.Body)
}

func post(server http.Handler, key string, cents int) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(fmt.Sprintf(`{"cents": %d}`, cents)))
	r.Header.Set("Idempotency-Key", key)
	response := httptest.NewRecorder()
	server.ServeHTTP(response, r)
	return response
}

// simpleBank is a fake payment provider that does not deduplicate charges.
type simpleBank struct {
	receipts map[string]receipt
	charges  int64
	before   func() // called just before the next charge
	crashes  bool   // whether the server crashes before making that charge
}

func (b *simpleBank) Find(_ context.Context, reference string) (receipt, error) {
	return b.receipts[reference], nil
}

func (b *simpleBank) Charge(_ context.Context, reference string, cents int64) (receipt, error) {
	before, crashes := b.before, b.crashes
	b.before, b.crashes = nil, false
	if before != nil {
		before()
	}
	if crashes {
		return receipt{}, errors.New("server crashed")
	}
	b.charges++
	b.receipts[reference] = receipt{b.charges, cents}
	return b.receipts[reference], nil
}
