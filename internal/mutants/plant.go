package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A fault is on in a process whose REDLOCK_MUTANT is its number.
type fault struct {
	number     int
	at         token.Position
	kind, code string
}

func (f fault) String() string { return fmt.Sprintf("%s\t%s\t%.70s", f.at, f.kind, f.code) }

// switches are added to each package. With REDLOCK_REACHED they write down which faults a test comes by.
const switches = `
import ("cmp"; "fmt"; "os"; "strconv"; "sync/atomic")

var mutant, _ = strconv.Atoi(os.Getenv("REDLOCK_MUTANT"))
var mutantLog, _ = os.OpenFile(os.Getenv("REDLOCK_REACHED"), os.O_APPEND|os.O_WRONLY, 0)
var mutantReached [1 << 14]atomic.Bool

func mutantOn(n int) bool {
	if mutantLog != nil && !mutantReached[n].Swap(true) {
		fmt.Fprintln(mutantLog, n)
	}
	return n == mutant
}

func mutantCompare[T cmp.Ordered](n int, a, b T, less, equal bool) bool {
	if mutantOn(n) != equal && a == b {
		return true
	}
	return less && a < b || !less && a > b
}

func mutantLower[T ~int | ~int32 | ~int64 | ~uint8 | ~uint32 | ~uint64 | ~float64](n int, a T) T {
	if mutantOn(n) {
		return a - 1
	}
	return a
}
`

// planter collects faults, and the insertions that make them.
type planter struct {
	faults []fault
	fset   *token.FileSet
	text   []byte // of the file in hand
	edits  []edit
}

type edit struct {
	at, order, drop int
	text            string
}

// plant writes the packages with all their faults into dir, and an overlay for the go tool.
func plant(dir string, packages ...string) (faults []fault, overlay string, err error) {
	p := planter{fset: token.NewFileSet()}
	sources := map[string]string{}
	for _, name := range packages {
		pkg, err := build.ImportDir(name, 0)
		if err != nil {
			return nil, "", err
		}
		sources[name+"/mutant.go"] = "package " + pkg.Name + switches
		for _, file := range pkg.GoFiles {
			if sources[name+"/"+file], err = p.file(name + "/" + file); err != nil {
				return nil, "", err
			}
		}
	}
	replace := map[string]string{}
	for path, text := range sources {
		replace[path] = filepath.Join(dir, strings.ReplaceAll(path, "/", "-"))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			return nil, "", err
		}
	}
	text, _ := json.Marshal(map[string]any{"Replace": replace})
	overlay = filepath.Join(dir, "overlay.json")
	return p.faults, overlay, os.WriteFile(overlay, text, 0o600)
}

func (p *planter) file(path string) (_ string, err error) {
	if p.text, err = os.ReadFile(path); err != nil {
		return "", err
	}
	file, err := parser.ParseFile(p.fset, path, p.text, 0)
	if err != nil {
		return "", err
	}
	p.edits = nil
	ast.Inspect(file, p.visit)
	slices.SortFunc(p.edits, func(a, b edit) int { return cmp.Or(a.at-b.at, a.order-b.order) })
	var out strings.Builder
	done := 0
	for _, e := range p.edits {
		out.WriteString(string(p.text[done:e.at]) + e.text)
		done = e.at + e.drop
	}
	return out.String() + string(p.text[done:]), nil
}

func (p *planter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.ArrayType:
		return false
	case *ast.IfStmt:
		p.wrap(n.Cond, "never", "(", ") && !mutantOn(#)")
	case *ast.BlockStmt:
		p.drop(n.List)
	case *ast.CaseClause:
		p.drop(n.Body)
	case *ast.Ident:
		if n.Name == "true" || n.Name == "false" {
			p.wrap(n, "the opposite", "(", " != mutantOn(#))")
		}
	case *ast.BinaryExpr:
		p.operator(n)
	}
	return true
}

func (p *planter) operator(e *ast.BinaryExpr) {
	switch e.Op {
	case token.LAND:
		p.wrap(e.Y, "always", "(", " || mutantOn(#))")
	case token.LOR:
		p.wrap(e.Y, "never", "(", " && !mutantOn(#))")
	case token.EQL, token.NEQ:
		p.wrap(e, "the opposite", "((", ") != mutantOn(#))")
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		op := e.Op.String()
		p.wrap(e, "at equality", "mutantCompare(#, ", fmt.Sprintf(", %t, %t)", op[0] == '<', len(op) == 2))
		p.edits = append(p.edits, edit{at: p.offset(e.OpPos), drop: len(op), text: ","})
	}
	if isNumber(p.code(e.Y)) && !isNumber(p.code(e.X)) && strings.Contains("+ - ==", e.Op.String()) {
		p.wrap(e.X, "one less", "mutantLower(#, ", ")")
	}
}

func isNumber(code string) bool { return '0' <= code[0] && code[0] <= '9' }

// drop leaves out calls and assignments; not those of mutexes, which are the race detector's job.
func (p *planter) drop(statements []ast.Stmt) {
	for _, s := range statements {
		switch s := s.(type) {
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE {
				continue
			}
		case *ast.ExprStmt, *ast.IncDecStmt, *ast.DeferStmt, *ast.GoStmt:
		default:
			continue
		}
		if code := p.code(s); !strings.Contains(code, "mu.") && !strings.HasPrefix(code, "panic(") {
			p.wrap(s, "dropped", "if !mutantOn(#) { ", " }")
		}
	}
}

// wrap makes a fault by text around a node. Outer nodes come first, so they open first and close last.
func (p *planter) wrap(n ast.Node, kind, before, after string) {
	number := len(p.faults) + 1
	p.faults = append(p.faults, fault{number, p.fset.Position(n.Pos()), kind, p.code(n)})
	numbered := strings.NewReplacer("#", fmt.Sprint(number))
	p.edits = append(p.edits,
		edit{at: p.offset(n.Pos()), order: number, text: numbered.Replace(before)},
		edit{at: p.offset(n.End()), order: -number, text: numbered.Replace(after)})
}

func (p *planter) offset(pos token.Pos) int { return p.fset.Position(pos).Offset }

func (p *planter) code(n ast.Node) string {
	return strings.Join(strings.Fields(string(p.text[p.offset(n.Pos()):p.offset(n.End())])), " ")
}
