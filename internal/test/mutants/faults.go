package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// fault is one small change of the library's code, which a switch turns on at run time.
type fault struct {
	// number is the value of REDLOCK_MUTANT that turns a fault in Go on.
	number int
	// position is where the changed code begins.
	position token.Position
	// kind says how the code is changed, such as "never" for a condition that is always false.
	kind string
	// code is the original expression or statement, on one line.
	code string
	// faultyLua is the whole source of a Lua file with the fault. harmlessLua has a change without effect in its place.
	faultyLua, harmlessLua string
}

func (f fault) isInLua() bool { return f.faultyLua != "" }

func (f fault) String() string { return fmt.Sprintf("%s\t%s\t%.70s", f.position, f.kind, f.code) }

// planter rewrites source files so that they contain every possible fault, each behind a switch. It
// inserts text within lines, so positions in stack traces keep their line numbers.
type planter struct {
	// faults are the faults of all files that were rewritten so far.
	faults    []fault
	positions *token.FileSet
	isChosen  fileFilter
	// constants is the set of the names of all constants, whatever their package.
	constants map[string]bool
	// source is the text of the file that is being rewritten.
	source []byte
	// edits are the changes to source that have been collected so far.
	edits []edit
}

// edit inserts text into a source file.
type edit struct {
	// offset is the byte of the source before which the text is inserted.
	offset int
	// order sorts the edits that have the same offset, so that inserted brackets nest.
	order int
	// replaced is how many bytes of the source the text replaces.
	replaced int
	text     string
}

// plantFile returns the source of a file with all its faults. A file that is not chosen gets none.
func (p *planter) plantFile(path string) (string, error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if !p.isChosen(path) {
		return string(source), nil
	}
	file, err := parser.ParseFile(p.positions, path, source, 0)
	if err != nil {
		return "", err
	}
	p.source = source
	p.edits = nil
	ast.Inspect(file, p.visit)

	slices.SortFunc(p.edits, func(a, b edit) int { return cmp.Or(a.offset-b.offset, a.order-b.order) })
	var planted strings.Builder
	copied := 0
	for _, e := range p.edits {
		planted.Write(source[copied:e.offset])
		planted.WriteString(e.text)
		copied = e.offset + e.replaced
	}
	planted.Write(source[copied:])
	return planted.String(), nil
}

// visit plants the faults of one syntax node, and reports whether its children may get faults too.
// Constants and array lengths may not, since a switch is not a constant expression.
func (p *planter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.ArrayType:
		return false
	case *ast.IfStmt:
		p.addFault(n.Cond, "never", "(", ") && !mutantOn(#)")
	case *ast.BlockStmt:
		p.plantInStatements(n.List)
	case *ast.CaseClause:
		p.plantInStatements(n.Body)
	case *ast.Ident:
		if n.Name == "true" || n.Name == "false" {
			p.addFault(n, "the opposite", "(", " != mutantOn(#))")
		}
	case *ast.BinaryExpr:
		p.plantInOperation(n)
	}
	return true
}

// plantInOperation plants the faults of a binary operation.
func (p *planter) plantInOperation(e *ast.BinaryExpr) {
	switch e.Op {
	case token.LAND:
		p.addFault(e.Y, "always", "(", " || mutantOn(#))")
	case token.LOR:
		p.addFault(e.Y, "never", "(", " && !mutantOn(#))")
	case token.EQL, token.NEQ:
		p.addFault(e, "the opposite", "((", ") != mutantOn(#))")
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		less := e.Op == token.LSS || e.Op == token.LEQ
		orEqual := e.Op == token.LEQ || e.Op == token.GEQ
		p.addFault(e, "at equality", "mutantCompare(#, ", fmt.Sprintf(", %t, %t)", less, orEqual))
		p.edits = append(p.edits, edit{offset: p.offset(e.OpPos), replaced: len(e.Op.String()), text: ","})
	}
	canBeOffByOne := e.Op == token.ADD || e.Op == token.SUB || e.Op == token.EQL
	if canBeOffByOne && startsWithDigit(p.code(e.Y)) && !p.isConstant(e.X) {
		p.addFault(e.X, "one less", "mutantLower(#, ", ")")
	}
}

// isConstant reports whether an expression is a number or names a constant. As an argument it would get another type.
func (p *planter) isConstant(e ast.Expr) bool {
	code := p.code(e)
	name := code[strings.LastIndex(code, ".")+1:]
	return startsWithDigit(code) || p.constants[name]
}

// collectConstants notes the names of the constants that a file declares.
func (p *planter) collectConstants(path string) error {
	file, err := parser.ParseFile(p.positions, path, nil, 0)
	if err != nil {
		return err
	}
	for n := range ast.Preorder(file) {
		declaration, isDeclaration := n.(*ast.GenDecl)
		if !isDeclaration || declaration.Tok != token.CONST {
			continue
		}
		for _, spec := range declaration.Specs {
			for _, name := range spec.(*ast.ValueSpec).Names {
				p.constants[name.Name] = true
			}
		}
	}
	return nil
}

func startsWithDigit(code string) bool { return '0' <= code[0] && code[0] <= '9' }

// neverDropped matches the statements that get no fault. A missing operation on a mutex is for the race
// detector to find, and a function that ends in a panic does not compile without the panic.
var neverDropped = regexp.MustCompile(`([mM]u|[mM]utex)(\(\))?\.|^panic\(`)

// plantInStatements plants a fault that drops the statement for each call and each assignment.
func (p *planter) plantInStatements(statements []ast.Stmt) {
	for _, statement := range statements {
		if isCallOrAssignment(statement) && !neverDropped.MatchString(p.code(statement)) {
			p.addFault(statement, "dropped", "if !mutantOn(#) { ", " }")
		}
	}
}

// isCallOrAssignment reports whether a statement only has an effect, and declares nothing.
func isCallOrAssignment(statement ast.Stmt) bool {
	switch statement := statement.(type) {
	case *ast.AssignStmt:
		return statement.Tok != token.DEFINE
	case *ast.ExprStmt, *ast.IncDecStmt, *ast.DeferStmt, *ast.GoStmt:
		return true
	}
	return false
}

// addFault makes a fault by inserting text before and after a syntax node. In both texts, # stands for
// the number of the fault. Outer nodes get lower numbers, so their text opens first and closes last.
func (p *planter) addFault(n ast.Node, kind, before, after string) {
	number := len(p.faults) + 1
	p.faults = append(p.faults, fault{
		number:   number,
		position: p.positions.Position(n.Pos()),
		kind:     kind,
		code:     p.code(n),
	})
	numbered := strings.NewReplacer("#", strconv.Itoa(number))
	opening := edit{offset: p.offset(n.Pos()), order: number, text: numbered.Replace(before)}
	closing := edit{offset: p.offset(n.End()), order: -number, text: numbered.Replace(after)}
	p.edits = append(p.edits, opening, closing)
}

func (p *planter) offset(pos token.Pos) int { return p.positions.Position(pos).Offset }

// code returns the source of a syntax node on one line.
func (p *planter) code(n ast.Node) string {
	source := p.source[p.offset(n.Pos()):p.offset(n.End())]
	return strings.Join(strings.Fields(string(source)), " ")
}
