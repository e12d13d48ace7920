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

// mutation is one small change of the library's code, which a switch turns on at run time.
type mutation struct {
	// number is the value of REDLOCK_MUTANT that turns a mutation in Go on.
	number int
	// position is where the changed code begins.
	position token.Position
	// kind says how the code is changed, such as "never" for a condition that is always false.
	kind string
	// code is the original expression or statement, on one line.
	code string
	// mutatedLua is the whole source of a mutated Lua file. harmlessLua has a no-op change in the same place.
	mutatedLua, harmlessLua string
}

func (m mutation) isInLua() bool { return m.mutatedLua != "" }

func (m mutation) String() string { return fmt.Sprintf("%s\t%s\t%.70s", m.position, m.kind, m.code) }

// instrumenter rewrites source files so that they contain every possible mutation, each behind a switch. It inserts
// text within lines, so stack traces keep their line numbers.
type instrumenter struct {
	// mutations are the mutations of all files that were rewritten so far.
	mutations []mutation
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

// instrumentFile returns the source of a file with all its mutations. A file that is not chosen gets none.
func (in *instrumenter) instrumentFile(path string) (string, error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if !in.isChosen(path) {
		return string(source), nil
	}
	file, err := parser.ParseFile(in.positions, path, source, 0)
	if err != nil {
		return "", err
	}
	in.source = source
	in.edits = nil
	ast.Inspect(file, in.visit)

	slices.SortFunc(in.edits, func(a, b edit) int { return cmp.Or(a.offset-b.offset, a.order-b.order) })
	var instrumented strings.Builder
	copied := 0
	for _, e := range in.edits {
		instrumented.Write(source[copied:e.offset])
		instrumented.WriteString(e.text)
		copied = e.offset + e.replaced
	}
	instrumented.Write(source[copied:])
	return instrumented.String(), nil
}

// visit adds the mutations of one syntax node, and reports whether its children may get mutations too.
// Constants and array lengths may not, since a switch is not a constant expression.
func (in *instrumenter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.ArrayType:
		return false
	case *ast.IfStmt:
		in.addMutation(n.Cond, "never", "(", ") && !mutantOn(#)")
	case *ast.BlockStmt:
		in.instrumentStatements(n.List)
	case *ast.CaseClause:
		in.instrumentStatements(n.Body)
	case *ast.Ident:
		if n.Name == "true" || n.Name == "false" {
			in.addMutation(n, "the opposite", "(", " != mutantOn(#))")
		}
	case *ast.BinaryExpr:
		in.instrumentOperation(n)
	}
	return true
}

// instrumentOperation adds the mutations of a binary operation.
func (in *instrumenter) instrumentOperation(e *ast.BinaryExpr) {
	switch e.Op {
	case token.LAND:
		in.addMutation(e.Y, "always", "(", " || mutantOn(#))")
	case token.LOR:
		in.addMutation(e.Y, "never", "(", " && !mutantOn(#))")
	case token.EQL, token.NEQ:
		in.addMutation(e, "the opposite", "((", ") != mutantOn(#))")
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		less := e.Op == token.LSS || e.Op == token.LEQ
		orEqual := e.Op == token.LEQ || e.Op == token.GEQ
		in.addMutation(e, "at equality", "mutantCompare(#, ", fmt.Sprintf(", %t, %t)", less, orEqual))
		in.edits = append(in.edits, edit{offset: in.offset(e.OpPos), replaced: len(e.Op.String()), text: ","})
	}
	canBeOffByOne := e.Op == token.ADD || e.Op == token.SUB || e.Op == token.EQL
	if canBeOffByOne && startsWithDigit(in.code(e.Y)) && !in.isConstant(e.X) {
		in.addMutation(e.X, "one less", "mutantLower(#, ", ")")
	}
}

// isConstant reports whether an expression is a number or names a constant. As an argument it would get another type.
func (in *instrumenter) isConstant(e ast.Expr) bool {
	code := in.code(e)
	name := code[strings.LastIndex(code, ".")+1:]
	return startsWithDigit(code) || in.constants[name]
}

// collectConstants records the names of the constants that a file declares.
func (in *instrumenter) collectConstants(path string) error {
	file, err := parser.ParseFile(in.positions, path, nil, 0)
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
				in.constants[name.Name] = true
			}
		}
	}
	return nil
}

func startsWithDigit(code string) bool { return '0' <= code[0] && code[0] <= '9' }

// neverDropped matches the statements that get no mutation. A missing operation on a mutex is for the race
// detector to find, and a function that ends in a panic does not compile without the panic.
var neverDropped = regexp.MustCompile(`([mM]u|[mM]utex)(\(\))?\.|^panic\(`)

// instrumentStatements adds a mutation that drops the statement for each call and each assignment.
func (in *instrumenter) instrumentStatements(statements []ast.Stmt) {
	for _, statement := range statements {
		if isCallOrAssignment(statement) && !neverDropped.MatchString(in.code(statement)) {
			in.addMutation(statement, "dropped", "if !mutantOn(#) { ", " }")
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

// addMutation makes a mutation by inserting text before and after a syntax node. In both texts, # stands for
// the number of the mutation. Outer nodes get lower numbers, so their text opens first and closes last.
func (in *instrumenter) addMutation(n ast.Node, kind, before, after string) {
	number := len(in.mutations) + 1
	in.mutations = append(in.mutations, mutation{
		number:   number,
		position: in.positions.Position(n.Pos()),
		kind:     kind,
		code:     in.code(n),
	})
	numbered := strings.NewReplacer("#", strconv.Itoa(number))
	opening := edit{offset: in.offset(n.Pos()), order: number, text: numbered.Replace(before)}
	closing := edit{offset: in.offset(n.End()), order: -number, text: numbered.Replace(after)}
	in.edits = append(in.edits, opening, closing)
}

func (in *instrumenter) offset(pos token.Pos) int { return in.positions.Position(pos).Offset }

// code returns the source of a syntax node on one line.
func (in *instrumenter) code(n ast.Node) string {
	source := in.source[in.offset(n.Pos()):in.offset(n.End())]
	return strings.Join(strings.Fields(string(source)), " ")
}
