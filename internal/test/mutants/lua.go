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
	luaLoader = "internal/redis/wire/luafiles.go"
)

// luaTestDirs are the packages that test the scripts directly. A server does not report which lines a test reaches, so
// all tests run against a Lua mutation, starting with these. The model's tests catch the most.
var luaTestDirs = []string{"internal/test/model", "internal/redis/wire", "internal/redis/transport"}

// luaChange is one kind of mutation in a line of Lua.
type luaChange struct {
	kind    string
	pattern *regexp.Regexp
	// mutated and harmless replace a match of pattern. The second changes the text, but not what it does.
	mutated, harmless string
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
		mutated:  " " + to + " ",
		harmless: " $0",
	}
}

// listLuaMutations returns the mutations of the chosen Lua files.
func listLuaMutations(isChosen fileFilter) (mutations []mutation, err error) {
	err = filepath.WalkDir(luaDir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".lua" || !isChosen(path) {
			return err
		}
		source, err := os.ReadFile(path)
		mutations = append(mutations, luaMutations(path, string(source))...)
		return err
	})
	return mutations, err
}

// luaMutations returns the mutations of one file. It leaves out those that break the syntax, since any test would catch
// them.
func luaMutations(path, source string) (mutations []mutation) {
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
				// The scripts add 0 to convert a string to a number, and subtracting it would do the same.
				isConversion := strings.HasPrefix(code[match[0]:], " + 0")
				if isConversion || !isValidLua(sourceWith(change.mutated)) {
					continue
				}
				mutations = append(mutations, mutation{
					position:    token.Position{Filename: path, Line: i + 1, Column: match[0] + 1},
					kind:        change.kind,
					code:        strings.TrimSpace(code),
					mutatedLua:  sourceWith(change.mutated),
					harmlessLua: sourceWith(change.harmless),
				})
			}
		}
		lineStart += len(line)
	}
	return mutations
}

func isValidLua(source string) bool {
	_, err := parse.Parse(strings.NewReader(luaPlaceholder.ReplaceAllString(source, "0")), "")
	return err == nil
}

// redirectLuaLoader returns the source of luaLoader, changed so that luaVariable can replace a file.
func redirectLuaLoader(source string) (string, error) {
	const call = "sources.ReadFile("
	if !strings.Contains(source, call) {
		return "", fmt.Errorf("%s does not contain %q, so Lua mutations would have no effect", luaLoader, call)
	}
	return strings.ReplaceAll(source, call, "mutantReadFile(sources.ReadFile, "), nil
}

// luaVariable returns the environment variable that gives a Lua file another source. No two files share a name.
func luaVariable(path, source string) string {
	return "REDLOCK_MUTANT_LUA=" + filepath.Base(path) + ":" + source
}
