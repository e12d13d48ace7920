package main

func Example() {
	main()
	// Output:
	// With tokens
	//   first host reads the balance and is suspended
	//   second host writes 100
	//   first host writes 100
	//   the stale write is rejected, so the first host retries
	//   first host writes 200
	// => final balance: 200 (expected 200)
	// Without tokens
	//   first host reads the balance and is suspended
	//   second host writes 100
	//   first host writes 100
	//   first host detects too late that its lock was lost
	// => final balance: 100 (expected 200)
}
