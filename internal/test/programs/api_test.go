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

// publicFolders leaves out valkey, whose code is generated from that of rueidis.
var publicFolders = []string{
	"redlock", "multilock", "leader", "groups", "node", "quorum", "gocron", "otel", "prometheus", "rueidis", "redlocktest",
}

// needNoRow lists the functions that take a string or a slice, and are not in callsWithLoans.
var needNoRow = []string{
	// These have no state. As with strings.Cut, a result may be a part of an argument.
	"node.Counter", "node.Family", "node.ParseCommand", "node.ParseEpoch", "node.ParseReply", "node.ParseSlot",
	"node.ParseWaiter", "node.QueueKey", "node.Reader", "node.Recognise", "node.Room", "node.SlotKey", "node.SlotWaiter",
	"node.SlotsOf", "node.SurveyFor", "node.VouchFor", "node.Waiter",

	// These only run commands on a client, and wait for their results.
	"leader.FencePgx", "leader.FenceRedis", "leader.FenceSQL", "redlocktest.SlotMove.MoveKeys",

	// These apply their options as redlocktest.Start does, and take seconds.
	"redlocktest.NewCluster", "redlocktest.StartCluster",

	// This one exists to share its request, and says that the request must never change.
	"node.Redis.SendShared",
}

func TestEachFunctionWithAStringOrSliceHasARow(t *testing.T) {
	var functions []string
	for _, folder := range publicFolders {
		files, err := filepath.Glob(filepath.Join("../../..", folder, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				functions = append(functions, functionsWithStringOrSlice(t, file)...)
			}
		}
	}
	for _, name := range functions {
		if callsWithLoans[name] == nil && !slices.Contains(needNoRow, name) {
			t.Errorf("%s takes a string or a slice: add it to callsWithLoans", name)
		}
	}
	for _, name := range needNoRow {
		if !slices.Contains(functions, name) {
			t.Errorf("%s was not found: remove it from needNoRow", name)
		}
	}
}

// functionsWithStringOrSlice returns the names of such exported functions in a file, as in "redlock.Locker.Do".
func functionsWithStringOrSlice(t *testing.T, file string) (names []string) {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	folder := filepath.Base(filepath.Dir(file))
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
			names = append(names, folder+"."+name)
		}
	}
	return names
}

// typeWithStringOrSlice also matches the structs that have such fields, by their names.
var typeWithStringOrSlice = regexp.MustCompile(`^(string$|\[\]|\.\.\.|map\[)|(Options|ClientOption|Request|Rules)$`)

func hasStringOrSlice(parameter *ast.Field) bool {
	return typeWithStringOrSlice.MatchString(types.ExprString(parameter.Type))
}
