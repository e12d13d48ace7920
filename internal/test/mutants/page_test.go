package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

// Only the source files that a Markdown page links to are mutated. A plain mention does not count.
func TestOnlyTheFilesOfAPageGetMutations(t *testing.T) {
	t.Chdir(t.TempDir())
	goFile := &fstest.MapFile{Data: []byte("package p\nvar _ = true\n")}
	luaFile := &fstest.MapFile{Data: []byte("g()\n")}
	err := os.CopyFS(".", fstest.MapFS{
		"pages/page.md":       {Data: []byte("[a](../p/named.go), [b](../" + luaDir + "/named.lua), but not p/other.go")},
		"p/named.go":          goFile,
		"p/other.go":          goFile,
		luaDir + "/named.lua": luaFile,
		luaDir + "/other.lua": luaFile,
	})
	if err != nil {
		t.Fatal(err)
	}
	isChosen, err := filesOfPage("pages/page.md")
	if err != nil {
		t.Fatal(err)
	}
	inGo, _, err := instrument(t.TempDir(), []goPackage{{Dir: "p", GoFiles: []string{"named.go", "other.go"}}}, isChosen)
	if err != nil {
		t.Fatal(err)
	}
	inLua, err := listLuaMutations(isChosen)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range slices.Concat(inGo, inLua) {
		got = append(got, filepath.Base(m.position.Filename))
	}
	if want := []string{"named.go", "named.lua"}; !slices.Equal(got, want) {
		t.Errorf("mutations in %q, want %q", got, want)
	}
}
