package programs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// publicDirs omits valkey, which is generated from rueidis.
var publicDirs = []string{
	"redlock", "multilock", "leader", "fence", "groups", "node", "quorum", "gocron", "otel", "prometheus", "rueidis",
	"redlocktest", "schedule",
}

// exemptFunctions lists the functions that take a string or a slice, but need no entry in retentionCases.
var exemptFunctions = []string{
	// This returns only after the goroutines that use its arguments.
	"schedule.Run",

	// These only run commands on a client, and wait for their results.
	"leader.FenceRedis", "redlocktest.SlotMove.MoveKeys",

	// These apply their options as redlocktest.Start does, and take seconds.
	"redlocktest.NewCluster", "redlocktest.StartCluster",
}

// Every public function that could retain its caller's memory must be in retentionCases or exemptFunctions.
func TestRetentionCasesCoverThePublicAPI(t *testing.T) {
	var functions []string
	for _, dir := range publicDirs {
		files, err := filepath.Glob(filepath.Join("../../..", dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				functions = append(functions, functionsWithStringOrSlice(t, file)...)
			}
		}
	}
	for _, name := range functions {
		if retentionCases[name] == nil && !slices.Contains(exemptFunctions, name) {
			t.Errorf("%s takes a string or a slice: add it to retentionCases", name)
		}
	}
	for _, name := range exemptFunctions {
		if !slices.Contains(functions, name) {
			t.Errorf("%s was not found: remove it from exemptFunctions", name)
		}
	}
}

// functionsWithStringOrSlice returns the names of such exported functions in a file, as in "redlock.Locker.Do".
func functionsWithStringOrSlice(t *testing.T, file string) (names []string) {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	dir := filepath.Base(filepath.Dir(file))
	for _, declaration := range syntax.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || !function.Name.IsExported() || !slices.ContainsFunc(function.Type.Params.List, hasStringOrSlice) {
			continue
		}
		name := function.Name.Name
		if function.Recv != nil {
			receiver := types.ExprString(function.Recv.List[0].Type)
			name = strings.TrimPrefix(receiver, "*") + "." + name
		}
		if ast.IsExported(name) {
			names = append(names, dir+"."+name)
		}
	}
	return names
}

// typeWithStringOrSlice also matches the structs that have such fields, by their names.
var typeWithStringOrSlice = regexp.MustCompile(`^(string$|\[\]|\.\.\.|map\[)|(Options|ClientOption)$`)

func hasStringOrSlice(parameter *ast.Field) bool {
	return typeWithStringOrSlice.MatchString(types.ExprString(parameter.Type))
}
