// Package sigterm_test sends SIGTERM to programs that hold a lock on three real servers, while a successor is waiting.
// The successor must never begin its work before the terminated process has stopped working.
//
//	REDLOCK_TEST_LONG=1 go -C internal/test/programs test -count=1 -v ./sigterm
//
// The variable raises the number of signals for each program from 3 to 100. The flag -count=1 disables the test cache,
// which does not notice changes to the README.
package sigterm_test
