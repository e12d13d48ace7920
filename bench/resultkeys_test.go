package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMisspeltResultKeyIsAnError(t *testing.T) {
	n := numbers{"rate": 1}
	rounds := series{n}
	for name, read := range map[string]func(){
		"get":            func() { n.get("rtae") },
		"add":            func() { n.add("rtae", 1) },
		"cell":           func() { n.format("$rtae") },
		"fixed decimals": func() { n.format("${rtae.1}") },
		"failure count":  func() { n.format("$rate|${rtae.0} failed") },
		"median":         func() { rounds.median("rtae") },
		"medians":        func() { rounds.medians("rate", "rtae") },
		"max":            func() { rounds.max("rtae") },
		"sum":            func() { rounds.sum("rtae") },
		"ratio":          func() { rounds.ratio("rtae", series{{"rtae": 1}}) },
		"ratio's base":   func() { series{{"rtae": 1}}.ratio("rtae", rounds) },
	} {
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, catchAbort(read), `unknown result key "rtae": the measurement has ["rate"]`)
		})
	}
}

// Reading the map directly would bypass the check in numbers.get.
func TestResultsAreOnlyReadThroughGet(t *testing.T) {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range must(filepath.Glob("*.go")) {
		files = append(files, must(parser.ParseFile(positions, name, nil, 0)))
	}
	// Imports are left unresolved for speed. That causes errors, but the package's own types are still inferred.
	config := types.Config{Error: func(error) {}}
	info := types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	pkg, _ := config.Check("bench", positions, files, &info)
	numbersType := pkg.Scope().Lookup("numbers").Type()

	isWrite := map[ast.Expr]bool{}
	for _, file := range files {
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				return node.Name.Name != "get" && node.Name.Name != "has"
			case *ast.AssignStmt:
				for _, target := range node.Lhs {
					isWrite[target] = node.Tok == token.ASSIGN
				}
			case *ast.IndexExpr:
				if info.TypeOf(node.X) == numbersType && !isWrite[node] {
					t.Errorf("%s: use get or add instead of %s", positions.Position(node.Pos()), types.ExprString(node))
				}
			}
			return true
		})
	}
}
