// Package fencing_test tests package fence and the manual's SQL on real databases.
// On Linux, the tests start their own PostgreSQL, PgBouncer and MariaDB on loopback, from the distribution's packages:
//
//	go -C internal/test/programs test -count=1 ./fencing
//
// The flag disables the test cache, which does not notice changes to the manual.
//
// A test skips if its server is not installed, or fails if REDLOCK_TEST_REQUIRE contains its name: "postgres",
// "pgbouncer" or "mariadb".
package fencing_test
