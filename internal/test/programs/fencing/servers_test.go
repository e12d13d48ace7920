//go:build linux

package fencing_test

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/fence"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
)

// hangTimeout only detects a hang. No test expects to reach it.
const hangTimeout = 2 * time.Minute

// nobody is the user and group ID under which root runs the servers, because PostgreSQL refuses to run as root.
const nobody = 65534

func TestMain(m *testing.M) {
	// Both clients log the connection failures that these tests cause on purpose.
	logging.Disable()
	_ = mysql.SetLogger(&mysql.NopLogger{})
	if config := os.Getenv(workerVariable); config != "" {
		runWorker(config)
		return
	}
	defer postgres.stop()
	defer mariaDB.stop()
	defer pgBouncer.stop()
	m.Run()
}

// server is a disposable database server, which starts on first use and serves all tests. It keeps the default
// durability settings, so that the benchmark measures real commits.
type server struct {
	// name is also the server's name in REDLOCK_TEST_REQUIRE.
	name          string
	debianPackage string
	dialect       fence.Dialect
	driver        string

	// programPatterns lists where to look for the server's program, which is often not on the PATH.
	programPatterns []string

	// dsnFormat takes the address and the name of a database. Its result ends with a parameter, so more can be appended.
	dsnFormat string

	// config returns the contents of configFile. It is nil if the server needs no such file.
	config func(port string) string

	// commands returns the commands that prepare a directory and run the server. The last one is the server.
	commands func(program, dir, port string) [][]string

	// stopSignal makes the server exit without waiting for its clients.
	stopSignal syscall.Signal

	startOnce sync.Once
	startErr  error
	addr, dir string
	process   *exec.Cmd
}

var postgres = &server{
	name:            "postgres",
	debianPackage:   "postgresql",
	dialect:         fence.PostgreSQL,
	driver:          "pgx",
	programPatterns: []string{"/usr/lib/postgresql/*/bin/postgres", "/usr/bin/postgres"},
	dsnFormat:       "postgres://postgres@%s/%s?sslmode=disable",
	stopSignal:      syscall.SIGQUIT,
	commands: func(program, dir, port string) [][]string {
		initdb := filepath.Join(filepath.Dir(program), "initdb")
		return [][]string{
			{initdb, "--no-sync", "--auth=trust", "--username=postgres", "--locale=C", "--encoding=UTF8", dir},
			{program, "-D", dir, "-h", "127.0.0.1", "-p", port, "-k", "", "--wal_level=logical", "--max_connections=200"},
		}
	},
}

var mariaDB = &server{
	name:            "mariadb",
	debianPackage:   "mariadb-server-core",
	dialect:         fence.MySQL,
	driver:          "mysql",
	programPatterns: []string{"/usr/sbin/mariadbd", "/usr/bin/mariadbd"},
	dsnFormat:       "root@tcp(%s)/%s?charset=utf8mb4",
	stopSignal:      syscall.SIGKILL,
	commands: func(program, dir, port string) [][]string {
		return [][]string{{
			program, "--no-defaults", "--datadir=" + dir, "--socket=socket", "--bind-address=127.0.0.1", "--port=" + port,
			"--skip-name-resolve", "--skip-grant-tables", "--innodb-force-primary-key",
		}}
	},
}

// configFile is the name of a server's configuration file in its directory.
const configFile = "config.ini"

// pgBouncer pools the transactions of all databases on postgres, which must already be running.
var pgBouncer = &server{
	name:            "pgbouncer",
	debianPackage:   "pgbouncer",
	dialect:         fence.PostgreSQL,
	driver:          "pgx",
	programPatterns: []string{"/usr/sbin/pgbouncer", "/usr/bin/pgbouncer"},
	dsnFormat:       postgres.dsnFormat,
	stopSignal:      syscall.SIGKILL,
	config: func(port string) string {
		_, postgresPort, _ := net.SplitHostPort(postgres.addr)
		return fmt.Sprintf(`[databases]
* = host=127.0.0.1 port=%s user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
pool_mode = transaction
`, postgresPort, port)
	},
	commands: func(program, _, _ string) [][]string { return [][]string{{program, configFile}} },
}

// requireRunning starts the server unless it is running, and skips the test if the server is not installed.
func (s *server) requireRunning(t testing.TB) {
	t.Helper()
	var programs []string
	for _, pattern := range s.programPatterns {
		matches, _ := filepath.Glob(pattern)
		programs = append(programs, matches...)
	}
	if len(programs) == 0 {
		reason := "this test needs a database server: apt install " + s.debianPackage
		if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), s.name) {
			t.Fatal(reason + "; REDLOCK_TEST_REQUIRE asks for it")
		}
		t.Skip(reason)
	}
	s.startOnce.Do(func() { s.startErr = s.start(programs[0]) })
	require.NoError(t, s.startErr)
}

func (s *server) start(program string) error {
	addr, reservation, err := ports.Reserve()
	if err != nil {
		return err
	}
	defer reservation.Close()
	s.addr = addr
	_, port, _ := net.SplitHostPort(addr)
	if s.dir, err = os.MkdirTemp("", s.name); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := os.Chown(s.dir, nobody, nobody); err != nil {
			return err
		}
	}
	if s.config != nil {
		if err := os.WriteFile(filepath.Join(s.dir, configFile), []byte(s.config(port)), 0o644); err != nil {
			return err
		}
	}
	log, err := os.Create(s.logFile())
	if err != nil {
		return err
	}
	defer log.Close()

	commands := s.commands(program, s.dir, port)
	last := len(commands) - 1
	for _, args := range commands[:last] {
		if err := s.command(args, log).Run(); err != nil {
			return s.errorWithLog(err)
		}
	}
	process := s.command(commands[last], log)
	if err := process.Start(); err != nil {
		return err
	}
	s.process = process
	return s.waitForConnections()
}

// command returns a command that ends with the tests, even if they are killed.
func (s *server) command(args []string, log *os.File) *exec.Cmd {
	command := exec.Command(args[0], args[1:]...)
	command.Dir = s.dir
	command.Env = []string{}
	command.Stdout = log
	command.Stderr = log
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: s.stopSignal}
	if os.Geteuid() == 0 {
		command.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return command
}

func (s *server) waitForConnections() error {
	db, err := sql.Open(s.driver, s.adminDSN())
	if err != nil {
		return err
	}
	defer db.Close()
	for deadline := time.Now().Add(hangTimeout); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if err = db.Ping(); err == nil {
			return nil
		}
	}
	return s.errorWithLog(err)
}

func (s *server) dsn(database string) string { return fmt.Sprintf(s.dsnFormat, s.addr, database) }

// adminDSN names a database that always exists.
func (s *server) adminDSN() string {
	if s.dialect == fence.PostgreSQL {
		return s.dsn("postgres")
	}
	return s.dsn("")
}

// logFile is outside the data directory, which initdb requires to be empty.
func (s *server) logFile() string { return s.dir + ".log" }

func (s *server) errorWithLog(err error) error {
	log, readErr := os.ReadFile(s.logFile())
	return fmt.Errorf("start %s: %w\n%s", s.name, errors.Join(err, readErr), log)
}

func (s *server) stop() {
	if s.process != nil {
		_ = s.process.Process.Signal(s.stopSignal)
		_ = s.process.Wait()
	}
	if s.dir != "" {
		_ = os.RemoveAll(s.dir)
		_ = os.Remove(s.logFile())
	}
}
