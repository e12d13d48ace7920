package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/redlock"
)

// These come from your application.
var (
	db     *sql.DB
	locker *redlock.Locker
)

// Tx inside Do ships an order only if no later holder of its lock has used the database.
func ExampleTable_Tx() {
	ctx := context.Background()
	fences, err := fence.New(db, fence.PostgreSQL)
	if err != nil {
		log.Fatal(err)
	}
	if err := fences.Create(ctx); err != nil {
		log.Fatal(err)
	}

	err = locker.Do(ctx, "orders/42", func(ctx context.Context, lock *redlock.Lock) error {
		return fences.Tx(ctx, lock, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE orders SET status = 'shipped' WHERE id = $1", 42)
			return err
		})
	})
	switch {
	case errors.Is(err, fence.ErrStale):
		log.Print("the lock was lost, and nothing was written")
	case err != nil:
		log.Print(err)
	}
}

// Schema returns the statement for a migration file.
func ExampleTable_Schema() {
	fences, err := fence.New(nil, fence.PostgreSQL, fence.WithTable("billing.fences"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(fences.Schema())
	// Output:
	// CREATE TABLE IF NOT EXISTS billing.fences (
	//     name_hash  TEXT PRIMARY KEY,
	//     token      BIGINT NOT NULL,
	//     checked_at TIMESTAMPTZ NOT NULL
	// )
}
