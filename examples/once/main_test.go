package main

import (
	"net/http"
	"strings"
	"testing"
)

func Example() {
	main()
	// Output:
	// A: the customer cannot wait, and asks another server while the first is at the bank
	//   1250 cents: 409 this payment is being made
	//   1250 cents: 201 {"charge":1,"cents":1250}
	//   1250 cents: 200 {"charge":1,"cents":1250}
	// B: the server dies before the charge
	//   1250 cents: 201 {"charge":2,"cents":1250}
	// C: the server dies after the charge, and the customer tries another amount first
	//   2000 cents: 422 this Idempotency-Key belongs to a payment of another amount
	//   1250 cents: 200 {"charge":3,"cents":1250}
	// => 3 payments, 3 charges
}

// What cannot be a payment is refused before anything is locked.
func TestBadRequests(t *testing.T) {
	p := &payments{}
	get := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Method = http.MethodGet
		p.ServeHTTP(w, r)
	})
	for i, code := range []int{post(get, "k", 1).Code, post(p, "", 1).Code, post(p, strings.Repeat("k", 101), 1).Code, post(p, "k", 0).Code} {
		if code != http.StatusBadRequest {
			t.Errorf("request %d: %d", i, code)
		}
	}
}
