package main

func Example() {
	main()
	// Output:
	// With tokens
	//   first has read the balance, and is suspended
	//   second writes 100
	//   first writes 100
	//   first is refused, and begins again
	//   first writes 200
	// => the account has 200 of 200
	// Without tokens
	//   first has read the balance, and is suspended
	//   second writes 100
	//   first writes 100
	//   first learns too late that its lock was lost
	// => the account has 100 of 200
}
