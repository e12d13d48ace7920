//go:build linux

package fencing_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// Four processes transfer money between accounts in PostgreSQL, under locks on three real masters. Each is suspended
// beyond its TTL, once before and once inside a transaction, while nodes are killed and restarted without their data.
func TestTransfers(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Run("with the fence", func(t *testing.T) {
		t.Parallel()
		b := runBank(t, fenceWithLock, fenceWithTokens, fenceWithLock, fenceWithTokens)
		require.Equal(t, "accounts that differ from the ledger", b.wrongAccounts(t), 0)
		for _, s := range b.suspensions {
			want := stale
			if s.protection == fenceWithTokens && s.pause == pauseInsideTx {
				want = failed // The server has closed the connection, and a bare token does not reveal why.
			}
			require.Equal(t, fmt.Sprintf("the status after %+v", s), s.outcome, want)
		}
	})
	t.Run("without the fence", func(t *testing.T) {
		t.Parallel()
		b := runBank(t, noFence, noFence, noFence, noFence)
		require.Equal(t, "updates were lost", b.wrongAccounts(t) > 0, true)
	})
}

// bank is one run of the workload.
type bank struct {
	db          database
	suspensions []suspension
}

// suspension describes a transfer whose process was suspended until another holder had changed its source account.
type suspension struct {
	protection protection
	pause      command
	outcome    status
}

// runBank runs one worker for each protection, and returns when all have exited.
func runBank(t *testing.T, protections ...protection) *bank {
	b := &bank{db: postgres.newDatabase(t)}
	b.db.mustCreateFences(t)
	b.db.mustExec(t,
		fmt.Sprintf("INSERT INTO account SELECT generate_series(0, %d), 0 ON CONFLICT DO NOTHING", accountCount-1),
		"CREATE TABLE ledger (id INT PRIMARY KEY, source INT, target INT, amount BIGINT)")
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	fleet.Locker(t, transferOptions()...) // This bootstraps the nodes.

	var workers []*workerProcess
	for id, p := range protections {
		workers = append(workers, startWorker(t, workerConfig{ID: id, Nodes: fleet.URLs(), DSN: b.db.dsn, Protection: p}))
	}
	for i, w := range workers {
		// The successor gets its token from another majority than the suspended holder did.
		victim := fleet.Node(i % fleet.Len())
		b.suspend(t, w, pauseBeforeTx, victim.Kill)
		b.suspend(t, w, pauseInsideTx, func() { require.NoError(t, victim.RestartEmpty()) })
	}

	var transfers []transfer
	for _, w := range workers {
		transfers = append(transfers, w.mustStop(t)...)
	}
	b.requireLedgerMatches(t, transfers)
	t.Logf("%d transfers, %d wrong accounts, suspensions: %+v", len(transfers), b.wrongAccounts(t), b.suspensions)
	return b
}

// suspend stops a worker while it holds its locks, injects a fault, and resumes the worker after a successor's commit.
func (b *bank) suspend(t *testing.T, w *workerProcess, pause command, fault func()) {
	t.Helper()
	earlierReports := len(w.reports())
	w.mustSend(t, pause)
	interrupted := w.waitForReport(t, earlierReports, func(tr transfer) bool { return tr.Status == paused })
	require.NoError(t, w.process.Process.Signal(syscall.SIGSTOP))

	countQuery := fmt.Sprintf("SELECT count(*) FROM ledger WHERE %d IN (source, target)", interrupted.From)
	countBefore := b.db.mustQueryInt(t, countQuery)
	fault()
	require.Eventually(t, hangTimeout, "a successor has changed the account", func() bool {
		return b.db.mustQueryInt(t, countQuery) > countBefore
	})

	require.NoError(t, w.process.Process.Signal(syscall.SIGCONT))
	w.mustSend(t, resume)
	finished := w.waitForReport(t, earlierReports, func(tr transfer) bool { return tr.ID == interrupted.ID && tr.Status != paused })
	b.suspensions = append(b.suspensions, suspension{protection: w.config.Protection, pause: pause, outcome: finished.Status})
}

// wrongAccounts counts the accounts whose balance is not the sum of their entries in the ledger.
func (b *bank) wrongAccounts(t *testing.T) int64 {
	return b.db.mustQueryInt(t, `SELECT count(*) FROM account WHERE balance <>
		(SELECT coalesce(sum(amount), 0) FROM ledger WHERE target = account.id) -
		(SELECT coalesce(sum(amount), 0) FROM ledger WHERE source = account.id)`)
}

// requireLedgerMatches checks that the ledger has every committed transfer, and no stale one.
func (b *bank) requireLedgerMatches(t *testing.T, transfers []transfer) {
	for _, tr := range transfers {
		if tr.Status == committed || tr.Status == stale {
			isInLedger := b.db.mustQueryInt(t, fmt.Sprint("SELECT count(*) FROM ledger WHERE id = ", tr.ID)) == 1
			require.Equal(t, fmt.Sprintf("%+v is in the ledger", tr), isInLedger, tr.Status == committed)
		}
	}
}

// workerProcess controls a process that runs runWorker.
type workerProcess struct {
	config  workerConfig
	process *exec.Cmd
	input   io.WriteCloser
	reading sync.WaitGroup

	mu       sync.Mutex
	received []transfer
}

func startWorker(t *testing.T, config workerConfig) *workerProcess {
	encoded, err := json.Marshal(config)
	require.NoError(t, err)
	w := &workerProcess{config: config, process: exec.CommandContext(t.Context(), os.Args[0])}
	w.process.Env = []string{workerVariable + "=" + string(encoded)}
	// In its own process group, a suspended worker cannot be resumed by the shell's job control.
	w.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	w.process.Stderr = os.Stderr
	w.input, err = w.process.StdinPipe()
	require.NoError(t, err)
	output, err := w.process.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, w.process.Start())
	w.reading.Go(func() { w.readReports(json.NewDecoder(output)) })
	return w
}

func (w *workerProcess) readReports(output *json.Decoder) {
	for {
		var tr transfer
		if output.Decode(&tr) != nil {
			return
		}
		w.mu.Lock()
		w.received = append(w.received, tr)
		w.mu.Unlock()
	}
}

func (w *workerProcess) reports() []transfer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.received
}

// waitForReport returns the first matching report, ignoring the given number of earlier ones.
func (w *workerProcess) waitForReport(t *testing.T, skip int, matches func(transfer) bool) transfer {
	t.Helper()
	var index int
	require.Eventually(t, hangTimeout, "the worker reports", func() bool {
		index = slices.IndexFunc(w.reports()[skip:], matches)
		return index >= 0
	})
	return w.reports()[skip+index]
}

func (w *workerProcess) mustSend(t *testing.T, c command) {
	t.Helper()
	require.NoError(t, json.NewEncoder(w.input).Encode(c))
}

// mustStop lets the worker finish its transfer, and returns all its reports.
func (w *workerProcess) mustStop(t *testing.T) []transfer {
	t.Helper()
	require.NoError(t, w.input.Close())
	w.reading.Wait()
	require.NoError(t, w.process.Wait())
	return w.reports()
}
