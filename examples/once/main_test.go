package main

import (
	"net/http"
	"strings"
	"testing"
)

func Example() {
	main()
	// Output:
	// A: the customer retries on another server while the first request is in progress
	//   1250 cents: 409 payment already in progress
	//   1250 cents: 201 {"charge":1,"cents":1250}
	//   1250 cents: 200 {"charge":1,"cents":1250}
	// B: the server crashes before the charge
	//   1250 cents: 201 {"charge":2,"cents":1250}
	// C: the server crashes after the charge, and the customer first retries with a different amount
	//   2000 cents: 422 this Idempotency-Key was already used with a different amount
	//   1250 cents: 200 {"charge":3,"cents":1250}
	// => 3 payments, 3 charges
}

// Invalid requests are rejected before a lock is acquired.
func TestBadRequests(t *testing.T) {
	p := &payments{}
	get := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Method = http.MethodGet
		p.ServeHTTP(w, r)
	})
	for name, code := range map[string]int{
		"GET request":  post(get, "k", 1).Code,
		"missing key":  post(p, "", 1).Code,
		"key too long": post(p, strings.Repeat("k", 101), 1).Code,
		"zero amount":  post(p, "k", 0).Code,
	} {
		if code != http.StatusBadRequest {
			t.Errorf("%s: got status %d, want 400", name, code)
		}
	}
}
