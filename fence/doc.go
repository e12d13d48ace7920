// Package fence protects data in PostgreSQL, MySQL, MariaDB or SQLite from a process that has lost its lock.
//
// A process can be suspended while it holds a lock, and write after the lock has expired. To reject that write, a
// [Table] records the highest fencing token that has been used with each lock name:
//
//	fences, err := fence.New(db, fence.PostgreSQL)
//	...
//	err = locker.Do(ctx, "orders/42", func(ctx context.Context, lock *redlock.Lock) error {
//		return fences.Tx(ctx, lock, func(tx *sql.Tx) error { return ship(ctx, tx) })
//	})
//
// [Table.Tx] begins a transaction, checks the token, runs the function and commits. If a later holder has committed,
// or this process knows that its lock is lost, Tx returns [ErrStale] and writes nothing. [Table.Check] and [CheckPgx]
// perform the check in a transaction that the application has begun. Create the table first, with [Table.Create] or
// [Table.Schema].
//
// # Guarantee
//
// The check locks the name's row until the transaction ends. Fenced transactions for one lock name therefore run one at
// a time, and none commits after a transaction with a higher token has committed. This holds at every isolation level.
// Transactions for different names use different rows. A holder that has not noticed the loss of its lock can still
// commit before its successor does, and the successor then sees those writes.
//
// A later holder has a higher token under the library's [clock assumptions]. If a token is repeated, the check accepts
// both of its holders.
//
// The guarantee covers only the statements of those transactions, so follow these rules:
//
//   - Use the same lock name and the same table wherever you change the same data.
//   - Read the data that a write depends on in the same transaction.
//   - If you must read in an earlier transaction, fence it with the same lock, and use its result only if Tx returns nil
//     or [sql.ErrNoRows]. Between the two transactions, the check does not protect you from other goroutines or requests
//     that use the same token.
//   - Stop at the first failed statement. MySQL, MariaDB and SQLite roll back the transaction after some errors, such as
//     a deadlock, and then run each further statement in autocommit mode, without a check.
//   - On MySQL and MariaDB, use InnoDB tables, and no statement that commits implicitly, such as TRUNCATE or CREATE.
//
// The manual lists the [errors to retry], and explains when you can [delete old rows].
//
// # Suspended transactions
//
// A holder that is suspended or disconnected inside its transaction blocks the next holder until the database ends that
// transaction. On PostgreSQL, [Table.Tx] limits the idle time to 10 s; see [WithIdleTimeout]. Check and CheckPgx set no
// limit, so run this statement before them, in the same transaction:
//
//	SET LOCAL idle_in_transaction_session_timeout = '10s'
//
// You can also set a limit for every connection of the pool, with these parameters of the connection string. MySQL and
// MariaDB need such a parameter even if you use Tx:
//
//	PostgreSQL  idle_in_transaction_session_timeout=10s
//	PostgreSQL  tcp_user_timeout=10s
//	MariaDB     idle_transaction_timeout=10
//	MySQL       wait_timeout=10
//
// PostgreSQL's parameters require a direct connection. PgBouncer rejects them, or silently drops them if they are in its
// ignore_startup_parameters. Tx and SET LOCAL work behind PgBouncer.
//
// On Linux, tcp_user_timeout ends a transaction whose holder is suspended while it receives a large result. Tx does not
// set it. MySQL's wait_timeout also closes idle connections, so set [sql.DB.SetConnMaxIdleTime] to a shorter time.
//
// No limit covers a holder that is suspended during PostgreSQL's COPY FROM STDIN. End its session with
// pg_terminate_backend. SQLite has no such limits, so you must terminate the suspended process.
//
// [clock assumptions]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#clocks
// [errors to retry]: https://github.com/quorumlock/redlock/blob/main/docs/fencing.md#retrying-transactions
// [delete old rows]: https://github.com/quorumlock/redlock/blob/main/docs/fencing.md#deleting-old-rows
package fence
