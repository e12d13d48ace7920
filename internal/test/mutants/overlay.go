package main

import (
	"encoding/json"
	"fmt"
	"go/token"
	"os"
	"path/filepath"
)

// switchesFormat is the source of a file that is added to each package with mutations. Its arguments are
// the name of the package and the number of switches.
//
// The variable REDLOCK_MUTANT holds the number of the mutation that is on. If REDLOCK_REACHED names a
// file, the number of each switch that the process reaches is appended to that file.
const switchesFormat = `package %s

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
)

var mutantNumber, _ = strconv.Atoi(os.Getenv("REDLOCK_MUTANT"))
var mutantLog, _ = os.OpenFile(os.Getenv("REDLOCK_REACHED"), os.O_APPEND|os.O_WRONLY, 0)
var mutantReached [%d]atomic.Bool

// mutantOn reports whether mutation n is on.
func mutantOn(n int) bool {
	if mutantLog != nil && !mutantReached[n].Swap(true) {
		fmt.Fprintln(mutantLog, n)
	}
	return n == mutantNumber
}

// mutantReadFile reads an embedded file, unless REDLOCK_MUTANT_LUA has another source for it.
func mutantReadFile(read func(string) ([]byte, error), file string) ([]byte, error) {
	if source, ok := strings.CutPrefix(os.Getenv("REDLOCK_MUTANT_LUA"), path.Base(file)+":"); ok {
		return []byte(source), nil
	}
	return read(file)
}

// mutantCompare stands for the operators <, <=, > and >=. Mutation n inverts the result for equal operands.
func mutantCompare[T cmp.Ordered](n int, a, b T, less, orEqual bool) bool {
	if mutantOn(n) != orEqual && a == b {
		return true
	}
	return less && a < b || !less && a > b
}

type mutantNumeric interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 |
		~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr |
		~float32 | ~float64
}

// mutantLower returns a, or one less if mutation n is on.
func mutantLower[T mutantNumeric](n int, a T) T {
	if mutantOn(n) {
		return a - 1
	}
	return a
}
`

// instrument writes copies of the packages with all mutations of the chosen files into workDir. It returns the
// mutations, and the path of a file for the -overlay flag of the go command, which substitutes the copies.
func instrument(workDir string, packages []goPackage, isChosen fileFilter) (mutations []mutation, overlay string, err error) {
	in := instrumenter{positions: token.NewFileSet(), isChosen: isChosen, constants: map[string]bool{}}
	for _, pkg := range packages {
		for _, file := range pkg.GoFiles {
			if err := in.collectConstants(filepath.Join(pkg.Dir, file)); err != nil {
				return nil, "", err
			}
		}
	}
	sources := map[string]string{}
	for _, pkg := range packages {
		for _, file := range pkg.GoFiles {
			path := filepath.Join(pkg.Dir, file)
			sources[path], err = in.instrumentFile(path)
			if err != nil {
				return nil, "", err
			}
		}
		switchCount := len(in.mutations) + 1 // Mutations are numbered from 1, across all packages.
		sources[filepath.Join(pkg.Dir, "mutant.go")] = fmt.Sprintf(switchesFormat, pkg.Name, switchCount)
	}
	if loader := filepath.FromSlash(luaLoader); sources[loader] != "" {
		sources[loader], err = redirectLuaLoader(sources[loader])
		if err != nil {
			return nil, "", err
		}
	}
	overlay, err = writeOverlay(workDir, sources)
	return in.mutations, overlay, err
}

// writeOverlay writes the sources, which are keyed by the path that each replaces, into workDir. It
// returns the path of the overlay file that lists them.
func writeOverlay(workDir string, sources map[string]string) (string, error) {
	replacements := map[string]string{}
	for path, source := range sources {
		replacement := filepath.Join(workDir, "src", path)
		if err := os.MkdirAll(filepath.Dir(replacement), 0o700); err != nil {
			return "", err
		}
		if err := os.WriteFile(replacement, []byte(source), 0o600); err != nil {
			return "", err
		}
		replacements[path] = replacement
	}
	text, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(workDir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}
