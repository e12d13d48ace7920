// Once is an HTTP handler for payments that charges once for each Idempotency-Key: see
// handler.go. Servers get the same request twice and more, and die before and after they charge.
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

func main() { stage.Main("", play) }

func play(_ context.Context, s *stage.Stage) error {
	b := &simpleBank{receipts: map[string]receipt{}}
	server := func(h *stage.Host) http.Handler { return &payments{h.Locker, b} }
	one, two, other := s.Host(), s.Host(), server(s.Host())

	fmt.Println("A: the customer cannot wait, and asks another server while the first is at the bank")
	b.before = func() { pay(other, "A", 1250, http.StatusServiceUnavailable) }
	pay(server(one), "A", 1250, unknown...)
	pay(other, "A", 1250, unknown...)

	fmt.Println("B: the server dies before the charge")
	for b.before, b.dies = one.CutOff, true; b.before != nil; {
		post(server(one), "B", 1250)
	}
	pay(other, "B", 1250, unknown...)

	fmt.Println("C: the server dies after the charge, and the customer tries another amount first")
	for b.before = two.CutOff; b.before != nil; {
		post(server(two), "C", 1250)
	}
	pay(other, "C", 2000, unknown...)
	pay(other, "C", 1250, unknown...)

	fmt.Printf("=> %d payments, %d charges\n", len(b.receipts), b.charges)
	if b.charges != 3 {
		return errors.New("a customer was not charged once")
	}
	return nil
}

var unknown = []int{http.StatusConflict, http.StatusServiceUnavailable}

// pay is a customer, who asks again after these answers.
func pay(server http.Handler, key string, cents int, retry ...int) {
	answer := post(server, key, cents)
	for slices.Contains(retry, answer.Code) {
		answer = post(server, key, cents)
	}
	fmt.Printf("  %d cents: %d %s", cents, answer.Code, answer.Body)
}

func post(server http.Handler, key string, cents int) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(fmt.Sprintf(`{"cents": %d}`, cents)))
	r.Header.Set("Idempotency-Key", key)
	answer := httptest.NewRecorder()
	server.ServeHTTP(answer, r)
	return answer
}

// simpleBank does not notice that it is told the same twice.
type simpleBank struct {
	receipts map[string]receipt
	charges  int64
	before   func() // happens when the next server is about to charge
	dies     bool   // and that one never gets to it
}

func (b *simpleBank) Find(_ context.Context, reference string) (receipt, error) {
	return b.receipts[reference], nil
}

func (b *simpleBank) Charge(_ context.Context, reference string, cents int64) (receipt, error) {
	before, dies := b.before, b.dies
	b.before, b.dies = nil, false
	if before != nil {
		before()
	}
	if dies {
		return receipt{}, errors.New("the server is dead")
	}
	b.charges++
	b.receipts[reference] = receipt{b.charges, cents}
	return b.receipts[reference], nil
}
