package docs_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// maintainerJargon matches the number of a rule, a page for maintainers, and some terms that only those pages define.
var maintainerJargon = regexp.MustCompile(`\bR\d\d?\b|internals/|rules\.md|CONTRIBUTING|` +
	`(?i:\b(tombstone|receipt|roll call|stray repl|owed release|second opinion|head start|short renewal))`)

// Public doc comments must not rely on the maintainer documentation, which users do not read. This includes the
// comments of internal types that are exported through an alias.
func TestPublicCommentsAvoidMaintainerJargon(t *testing.T) {
	t.Parallel()
	aliases := 0
	for _, dir := range publicDirs(t) {
		pkg := exportedDocs(t, dir)
		comments := packageComments(pkg)
		for _, typ := range pkg.Types {
			if target := aliasTarget(t, pkg, typ); target != nil {
				aliases++
				comments = append(comments, typeComments(target)...)
			}
		}
		for _, comment := range comments {
			oneLine := strings.Join(strings.Fields(comment), " ")
			if found := maintainerJargon.FindString(oneLine); found != "" {
				t.Errorf("%s: state the fact instead of referring to %q in:\n%s", dir, found, comment)
			}
		}
	}
	if aliases == 0 {
		t.Error("no alias found")
	}
}

// publicDirs returns the directories of all packages that are not internal, including those of nested modules.
func publicDirs(t *testing.T) (dirs []string) {
	require.NoError(t, filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "internal", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if dir := filepath.Dir(file); filepath.Ext(file) == ".go" && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
		return nil
	}))
	return dirs
}

// exportedDocs returns the documentation of the package in dir, for all operating systems and without its tests.
func exportedDocs(t *testing.T, dir string) *doc.Package {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range mustGlob(t, filepath.Join(dir, "*.go")) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(positions, files, dir)
	require.NoError(t, err)
	return pkg
}

// aliasTarget returns the type in another package of this repository that typ is declared as, or nil.
func aliasTarget(t *testing.T, pkg *doc.Package, typ *doc.Type) *doc.Type {
	selector, ok := typ.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	for _, imported := range pkg.Imports {
		dir, isOurs := strings.CutPrefix(imported, "github.com/quorumlock/redlock/")
		if !isOurs || path.Base(dir) != selector.X.(*ast.Ident).Name {
			continue
		}
		for _, target := range exportedDocs(t, dir).Types {
			if target.Name == selector.Sel.Name {
				return target
			}
		}
	}
	return nil
}

// packageComments returns the comments that go doc -all shows.
func packageComments(pkg *doc.Package) []string {
	comments := []string{pkg.Doc}
	funcs := slices.Clone(pkg.Funcs)
	values := slices.Concat(pkg.Consts, pkg.Vars)
	for _, typ := range pkg.Types {
		comments = append(comments, typeComments(typ)...)
		funcs = append(funcs, typ.Funcs...)
		values = slices.Concat(values, typ.Consts, typ.Vars)
	}
	for _, function := range funcs {
		comments = append(comments, function.Doc)
	}
	for _, value := range values {
		comments = append(comments, value.Doc)
		comments = append(comments, commentsWithin(value.Decl)...)
	}
	return comments
}

// typeComments returns the comments of a type, its fields and its methods.
func typeComments(typ *doc.Type) []string {
	comments := append(commentsWithin(typ.Decl), typ.Doc)
	for _, method := range typ.Methods {
		comments = append(comments, method.Doc)
	}
	return comments
}

func commentsWithin(decl *ast.GenDecl) (comments []string) {
	for node := range ast.Preorder(decl) {
		if group, ok := node.(*ast.CommentGroup); ok {
			comments = append(comments, group.Text())
		}
	}
	return comments
}
