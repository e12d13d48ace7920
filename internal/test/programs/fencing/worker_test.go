//go:build linux

package fencing_test

// This file is the program that the processes of TestTransfers run.

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// workerVariable contains a workerConfig as JSON, and turns the test binary into a worker.
const workerVariable = "REDLOCK_TEST_TRANSFER_WORKER"

const (
	accountCount = 4
	transferTTL  = time.Second
)

// protection is the way in which a worker guards its transactions.
type protection string

const (
	noFence protection = "no fence"
	// fenceWithLock passes the multi-lock itself to Tx.
	fenceWithLock protection = "lock"
	// fenceWithTokens passes only names and tokens, so that nothing but the database can reject a transaction.
	fenceWithTokens protection = "tokens"
)

type workerConfig struct {
	ID         int
	Nodes      []string
	DSN        string
	Protection protection
}

// command is a message to a worker. Closing its input makes the worker exit.
type command string

const (
	// pauseBeforeTx makes a worker read in one transaction, and pause before it writes in another.
	pauseBeforeTx command = "pause before a transaction"
	// pauseInsideTx makes a worker pause between the read and the write of one transaction.
	pauseInsideTx command = "pause inside a transaction"
	resume        command = "resume"
)

// status is the state of a transfer.
type status string

const (
	paused    status = "paused"
	committed status = "committed"
	stale     status = "stale"
	failed    status = "failed"
)

// transfer moves money between two accounts. A worker prints it when it pauses, and when it has finished.
type transfer struct {
	ID, From, To int
	Amount       int64
	Status       status
}

func transferOptions() []redlock.Option {
	return []redlock.Option{
		redlock.WithTTL(transferTTL),
		redlock.WithMaxTTL(transferTTL),
		redlock.WithMinQuarantine(transferTTL),
		redlock.WithNodeTimeout(transferTTL / 4),
	}
}

type worker struct {
	workerConfig
	db       *sql.DB
	fences   *fence.Table
	locker   *redlock.Locker
	commands chan command
	// pendingPause is the pause that the test has asked for and that no transfer has reached yet.
	pendingPause command
}

func runWorker(config string) {
	w := &worker{commands: make(chan command)}
	exitOnError(json.Unmarshal([]byte(config), &w.workerConfig))
	var err error
	w.db, err = sql.Open(postgres.driver, w.DSN)
	exitOnError(err)
	w.fences, err = fence.New(w.db, fence.PostgreSQL, fence.WithIdleTimeout(transferTTL))
	exitOnError(err)
	w.locker, err = redlock.Open(w.Nodes, transferOptions()...)
	exitOnError(err)
	defer w.locker.Close()
	go w.readCommands()

	const idsPerWorker = 1_000_000
	random := rand.New(rand.NewPCG(uint64(w.ID), 0))
	for id := w.ID * idsPerWorker; ; id++ {
		select {
		case pause, isOpen := <-w.commands:
			if !isOpen {
				return
			}
			w.pendingPause = pause
		default:
		}
		accounts := random.Perm(accountCount)
		w.lockAndTransfer(transfer{ID: id, From: accounts[0], To: accounts[1], Amount: 1 + random.Int64N(1000)})
	}
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (w *worker) readCommands() {
	defer close(w.commands)
	input := json.NewDecoder(os.Stdin)
	for {
		var next command
		if input.Decode(&next) != nil {
			return
		}
		w.commands <- next
	}
}

func (w *worker) report(tr transfer, s status) {
	tr.Status = s
	exitOnError(json.NewEncoder(os.Stdout).Encode(tr))
}

func (w *worker) lockAndTransfer(tr transfer) {
	// The transfer ignores the lock's context, like a process that is suspended just after checking that context.
	ctx := context.Background()
	lock, err := multilock.New(w.locker, fmt.Sprint("account/", tr.From), fmt.Sprint("account/", tr.To)).Lock(ctx)
	exitOnError(err)
	defer lock.Unlock(ctx)
	switch err := w.transfer(ctx, lock, tr); {
	case err == nil:
		w.report(tr, committed)
	case errors.Is(err, fence.ErrStale):
		w.report(tr, stale)
	default:
		w.report(tr, failed)
	}
}

// transfer computes the new balances in the application, so the database alone does not prevent lost updates.
func (w *worker) transfer(ctx context.Context, lock *multilock.Lock, tr transfer) error {
	var fromBalance, toBalance int64
	read := func(tx *sql.Tx) error {
		return tx.QueryRow("SELECT a.balance, b.balance FROM account a, account b WHERE a.id = $1 AND b.id = $2", tr.From, tr.To).
			Scan(&fromBalance, &toBalance)
	}
	write := func(tx *sql.Tx) error {
		for id, balance := range map[int]int64{tr.From: fromBalance - tr.Amount, tr.To: toBalance + tr.Amount} {
			if _, err := tx.Exec("UPDATE account SET balance = $1 WHERE id = $2", balance, id); err != nil {
				return err
			}
		}
		_, err := tx.Exec("INSERT INTO ledger VALUES ($1, $2, $3, $4)", tr.ID, tr.From, tr.To, tr.Amount)
		return err
	}

	if w.pendingPause == pauseBeforeTx {
		if err := w.inTransaction(ctx, lock, read); err != nil {
			return err
		}
		w.pause(tr)
		return w.inTransaction(ctx, lock, write)
	}
	return w.inTransaction(ctx, lock, func(tx *sql.Tx) error {
		if err := read(tx); err != nil {
			return err
		}
		if w.pendingPause == pauseInsideTx {
			w.pause(tr)
		}
		return write(tx)
	})
}

// pause waits for the resume command, so that the test can suspend the process at a known point.
func (w *worker) pause(tr transfer) {
	w.pendingPause = ""
	w.report(tr, paused)
	<-w.commands
}

func (w *worker) inTransaction(ctx context.Context, lock *multilock.Lock, fn func(*sql.Tx) error) error {
	switch w.Protection {
	case fenceWithLock:
		return w.fences.Tx(ctx, lock, fn)
	case fenceWithTokens:
		return w.txWithTokens(ctx, lock, fn)
	}
	return database{DB: w.db}.inTransaction(ctx, sql.LevelDefault, fn)
}

// txWithTokens checks a multi-lock of two names as another process would, following the comment of fence.Remote.
func (w *worker) txWithTokens(ctx context.Context, lock *multilock.Lock, fn func(*sql.Tx) error) error {
	first, second := lock.Locks()[0], lock.Locks()[1]
	if first.Name() > second.Name() {
		first, second = second, first
	}
	return database{DB: w.db}.inTransaction(ctx, sql.LevelDefault, func(tx *sql.Tx) error {
		limit := fmt.Sprintf("SET LOCAL idle_in_transaction_session_timeout = %d", transferTTL.Milliseconds())
		if _, err := tx.ExecContext(ctx, limit); err != nil {
			return err
		}
		for _, member := range []*redlock.Lock{first, second} {
			if err := w.fences.Check(ctx, tx, fence.Remote(member.Name(), member.Token())); err != nil {
				return err
			}
		}
		return fn(tx)
	})
}
