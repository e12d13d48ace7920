package main

import (
	"fmt"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/yuin/gopher-lua/parse"
)

const (
	// luaDir has the library's Lua files, and luaLoader is the Go file that embeds and reads them.
	luaDir    = "internal/redis/wire/lua"
	luaLoader = "internal/redis/wire/scripts.go"
)

// luaTestDirs are the packages that test the scripts themselves. A server does not report which lines a test reaches,
// so a Lua fault is tried with all tests, and with these first. The tests of the model notice most.
var luaTestDirs = []string{"internal/test/model", "internal/redis/wire", "internal/redis/transport"}

// luaChange is one kind of fault in a line of Lua.
type luaChange struct {
	kind    string
	pattern *regexp.Regexp
	// faulty and harmless replace a match of pattern. The second changes the text, but not what it does.
	faulty, harmless string
}

var (
	luaCondition        = regexp.MustCompile(`if (.+) then$`)
	luaCallOrAssignment = regexp.MustCompile(`^ *[\w.]+(\(|\[|, | = ).*$`)
	luaPlaceholder      = regexp.MustCompile(`\$\{\w+\}`)
)

var luaChanges = []luaChange{
	{"never", luaCondition, "if ($1) and false then", "if ($1) and true then"},
	{"dropped", luaCallOrAssignment, "if false then $0 end", "if true then $0 end"},
	operatorChange("==", "~="),
	operatorChange("~=", "=="),
	operatorChange("<", "<="),
	operatorChange("<=", "<"),
	operatorChange(">", ">="),
	operatorChange(">=", ">"),
	operatorChange("+", "-"),
	operatorChange("-", "+"),
	operatorChange("and", "or"),
	operatorChange("or", "and"),
}

func operatorChange(from, to string) luaChange {
	return luaChange{
		kind:     fmt.Sprintf("%q for %q", to, from),
		pattern:  regexp.MustCompile(" " + regexp.QuoteMeta(from) + " "),
		faulty:   " " + to + " ",
		harmless: " $0",
	}
}

// listLuaFaults returns the faults of the chosen Lua files.
func listLuaFaults(isChosen fileFilter) (faults []fault, err error) {
	err = filepath.WalkDir(luaDir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".lua" || !isChosen(path) {
			return err
		}
		source, err := os.ReadFile(path)
		faults = append(faults, luaFaults(path, string(source))...)
		return err
	})
	return faults, err
}

// luaFaults returns the faults of one file. It leaves out those that break the syntax, since any test would catch them.
func luaFaults(path, source string) (faults []fault) {
	lineStart := 0
	for i, line := range strings.SplitAfter(source, "\n") {
		code, _, _ := strings.Cut(line, "--")
		code = strings.TrimRight(code, " \n")
		for _, change := range luaChanges {
			for _, match := range change.pattern.FindAllStringSubmatchIndex(code, -1) {
				sourceWith := func(template string) string {
					replacement := change.pattern.ExpandString(nil, template, code, match)
					return source[:lineStart+match[0]] + string(replacement) + source[lineStart+match[1]:]
				}
				// The scripts add 0 to make a number of a text, and subtracting it would do the same.
				isConversion := strings.HasPrefix(code[match[0]:], " + 0")
				if isConversion || !isValidLua(sourceWith(change.faulty)) {
					continue
				}
				faults = append(faults, fault{
					position:    token.Position{Filename: path, Line: i + 1, Column: match[0] + 1},
					kind:        change.kind,
					code:        strings.TrimSpace(code),
					faultyLua:   sourceWith(change.faulty),
					harmlessLua: sourceWith(change.harmless),
				})
			}
		}
		lineStart += len(line)
	}
	return faults
}

func isValidLua(source string) bool {
	_, err := parse.Parse(strings.NewReader(luaPlaceholder.ReplaceAllString(source, "0")), "")
	return err == nil
}

// redirectLuaLoader returns the source of luaLoader, changed so that luaVariable can replace a file.
func redirectLuaLoader(source string) (string, error) {
	const call = "sources.ReadFile("
	if !strings.Contains(source, call) {
		return "", fmt.Errorf("%s does not contain %q, so Lua faults would have no effect", luaLoader, call)
	}
	return strings.ReplaceAll(source, call, "mutantReadFile(sources.ReadFile, "), nil
}

// luaVariable returns the environment variable that gives a Lua file another source. No two files share a name.
func luaVariable(path, source string) string {
	return "REDLOCK_MUTANT_LUA=" + filepath.Base(path) + ":" + source
}
