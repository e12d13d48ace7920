package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/internal/test/ports"
)

// ErrNoFaketime indicates that libfaketime is not installed.
var ErrNoFaketime = errors.New("redlocktest: Faketime and ClockRate require libfaketime, " +
	"but no libfaketimeMT.so.1 with a matching libc.so.6 was found under /usr/lib/*/faketime (install it with: " +
	"apt install faketime)")

// FaketimeGlob matches the path at which Debian and Ubuntu install libfaketime. It is a variable so that a test can
// simulate a machine without the library.
var FaketimeGlob = "/usr/lib/*/faketime/libfaketimeMT.so.1"

// CheckFaketimeInstalled returns ErrNoFaketime if the library is missing.
func CheckFaketimeInstalled() error {
	_, _, err := findLibraries()
	return err
}

// CheckFaketime returns an error if a FakeClock cannot work on this machine: ErrNoFaketime if the library is missing.
// It may start a server, so it must not be called in a synctest bubble.
func CheckFaketime() error {
	if err := CheckFaketimeInstalled(); err != nil {
		return err
	}
	return checkServerUnderFaketime()
}

// checkServerUnderFaketime starts a server with a FakeClock, once in each program. Not every server works with
// every version of libfaketime (see preloadVariables).
var checkServerUnderFaketime = sync.OnceValue(func() error {
	if !Available() {
		return nil // Starting a server reports that.
	}
	if err := startAndKillUnderFaketime(); err != nil {
		return fmt.Errorf("redlocktest: this redis-server does not run under libfaketime, "+
			"which Faketime and ClockRate require (with Redis 8 or Valkey 8 and later, install both the server and "+
			"faketime from Debian 13 or later): %w", err)
	}
	return nil
})

func startAndKillUnderFaketime() error {
	dir, err := os.MkdirTemp("", "redlocktest-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	clock, err := NewFakeClock(dir, 1)
	if err != nil {
		return err
	}
	addr, reservation, err := ports.Reserve()
	if err != nil {
		return err
	}
	defer reservation.Close()
	server := &Server{Addr: addr, Dir: dir, Persistence: NoAOF, Clock: clock}
	if err := server.Start(true); err != nil {
		return err
	}
	server.Kill()
	return nil
}

// findLibraries returns the paths of libfaketime and of the libc for the same architecture.
func findLibraries() (libfaketime, libc string, err error) {
	candidates, _ := filepath.Glob(FaketimeGlob)
	for _, libfaketime := range candidates {
		architecture := filepath.Base(filepath.Dir(filepath.Dir(libfaketime)))
		libc := filepath.Join("/lib", architecture, "libc.so.6")
		if _, err := os.Stat(libc); err == nil {
			return libfaketime, libc, nil
		}
	}
	return "", "", ErrNoFaketime
}

// preloadVariables returns the environment variables that load libfaketime into redis-server.
//
// Debian's servers use jemalloc as malloc. They hang at startup if libfaketime allocates memory while it initializes,
// because jemalloc then reads the clock. libfaketime allocates when it fails to find a symbol and when it creates shared
// memory, and its recent versions can be told to do neither.
//
// For older versions, preloading libc replaces jemalloc's malloc instead. This is only a fallback, because it crashes
// Redis 8 and Valkey 8, which also call functions that only jemalloc has.
func preloadVariables(libfaketime, libc string) []string {
	symbols := findMissingSymbols(libfaketime)
	if len(symbols) == 0 {
		return []string{"LD_PRELOAD=" + libfaketime + " " + libc}
	}
	return []string{
		"LD_PRELOAD=" + libfaketime, "FAKETIME_IGNORE_SYMBOLS=" + strings.Join(symbols, ","), "FAKETIME_DISABLE_SHM=1",
	}
}

// findMissingSymbols returns the symbols that libfaketime looks up in vain, which depend on the architecture and on
// libc. It returns nil if libfaketime is too old to report and to ignore them.
func findMissingSymbols(libfaketime string) []string {
	cmd := exec.Command("true")
	cmd.Env = []string{"LD_PRELOAD=" + libfaketime, "FAKETIME_DEBUG_DLSYM=1"}
	out, _ := cmd.CombinedOutput() // CheckFaketime reports whether the fallback works.
	var symbols []string
	for line := range strings.Lines(string(out)) {
		if _, symbol, found := strings.Cut(line, "Cannot find symbol:"); found {
			symbols = append(symbols, strings.TrimSpace(symbol))
		}
	}
	return symbols
}
