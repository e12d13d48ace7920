// Package workloads checks that the overload rule of the wait queues (R13) does not harm ordinary applications. It
// generates workloads from seeds, runs them in simulated time, and compares the default options with arrival order.
//
//	go test -v ./internal/test/workloads -run Test                    # the sample that CI runs
//	REDLOCK_TEST_LONG=1 go test -v -timeout 1h ./internal/test/workloads
//
// A seed fixes the arrival times and hold times, but not the library's own random choices.
package workloads
