package wire

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	lua "github.com/yuin/gopher-lua"

	"github.com/quorumlock/redlock/internal/test/require"
)

// serverGlobals lists the global variables that scripts may read. Every supported server defines them.
var serverGlobals = []string{
	"ARGV", "KEYS", "error", "ipairs", "math", "next", "pairs", "pcall", "rawget", "redis", "select", "setmetatable",
	"string", "table", "tonumber", "tostring", "type", "unpack",
}

// Lua treats an unknown name as a global variable, and a server rejects it only when that line runs. This test finds
// misspelt names, missing files and files in the wrong order, in every branch of every variant.
func TestScriptsUseOnlyDefinedNames(t *testing.T) {
	t.Parallel()
	// The library's only other Lua file is checked here too, so that there is one list of globals.
	fenceScript, err := os.ReadFile("../../../leader/fence.lua")
	require.NoError(t, err)
	scripts := append(assembledScripts(), string(fenceScript))
	slices.Sort(scripts)

	var uses []string
	for _, source := range slices.Compact(scripts) {
		uses = append(uses, mustFindUndefinedNames(t, source)...)
	}
	slices.Sort(uses)
	for _, use := range slices.Compact(uses) {
		t.Errorf("undefined name %s: check its spelling, and the script's lists of files and exports", use)
	}
}

func TestUndefinedNamesAreFound(t *testing.T) {
	t.Parallel()
	lazyLua := defineLazily("lazy", literal("local function a() end\n"), "a")()
	for source, want := range map[string]string{
		"local function a() end\nlocal function b() a(KEYS) end": "",
		"local function b() a(KEYS) end\nlocal function a() end": "a in `local function b() a(KEYS) end`",

		"count = 1":            "count in `count = 1`",
		"KEYS = {}":            "KEYS in `KEYS = {}`",
		"return '${absent}'":   "${absent}",
		lazyLua + "lazy().a()": "",
		lazyLua + "lazy().b()": "lazy().b",
	} {
		require.Equal(t, source, strings.Join(mustFindUndefinedNames(t, source), ", "), want)
	}
}

var (
	// exportUse matches a use of a function that defineLazily or defineAtOnce must export.
	exportUse = regexp.MustCompile(`\w+\(\)\.(\w+)`)
	// placeholder matches a constant that luaConstantReplacer has not replaced.
	placeholder = regexp.MustCompile(`\$\{\w+\}`)
)

// mustFindUndefinedNames compiles a script, and returns its uses of undefined variables, exports and constants.
func mustFindUndefinedNames(t *testing.T, source string) []string {
	t.Helper()
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	compiled, err := state.LoadString(source)
	require.NoError(t, err)

	lines := strings.Split(source, "\n")
	uses := undefinedVariables(compiled.Proto, lines)
	for _, match := range exportUse.FindAllStringSubmatch(source, -1) {
		use, name := match[0], match[1]
		if !slices.Contains(lines, name+" = "+name+",") {
			uses = append(uses, use)
		}
	}
	return append(uses, placeholder.FindAllString(source, -1)...)
}

// undefinedVariables returns each write of a global variable and each read of one that is not in serverGlobals,
// together with its line.
func undefinedVariables(function *lua.FunctionProto, lines []string) (uses []string) {
	// gopher-lua stores the opcode in the top 6 bits of an instruction, and the index of a name in the bottom 18.
	const opcodeShift, nameMask = 26, 1<<18 - 1
	for i, instruction := range function.Code {
		opcode := int(instruction >> opcodeShift)
		if opcode != lua.OP_GETGLOBAL && opcode != lua.OP_SETGLOBAL {
			continue
		}
		name := function.Constants[instruction&nameMask].String()
		if opcode == lua.OP_SETGLOBAL || !slices.Contains(serverGlobals, name) {
			uses = append(uses, name+" in `"+lines[function.DbgSourcePositions[i]-1]+"`")
		}
	}
	for _, nested := range function.FunctionPrototypes {
		uses = append(uses, undefinedVariables(nested, lines)...)
	}
	return uses
}
