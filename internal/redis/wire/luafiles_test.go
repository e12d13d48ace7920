package wire

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// luaFile is one Lua file of this package. name omits the directory and the extension.
type luaFile struct{ path, name, text string }

// mustReadLuaFiles returns all Lua files. It reads the disk, so that it also finds a file that is not embedded.
func mustReadLuaFiles(t *testing.T) []luaFile {
	t.Helper()
	var files []luaFile
	err := fs.WalkDir(os.DirFS("."), "lua", func(file string, _ fs.DirEntry, err error) error {
		name, isLua := strings.CutSuffix(path.Base(file), ".lua")
		if err != nil || !isLua {
			return err
		}
		text, err := os.ReadFile(file)
		files = append(files, luaFile{path: file, name: name, text: string(text)})
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d Lua files: %v", len(files), err)
	}
	return files
}

// assembledScripts returns the source of every variant of every script.
func assembledScripts() []string {
	var assembled []string
	for v := range variantCount {
		assembled = append(assembled, sourcesOf(v)...)
	}
	return assembled
}

func TestEveryLuaFileIsUsed(t *testing.T) {
	t.Parallel()
	scripts := assembledScripts()
	for _, file := range mustReadLuaFiles(t) {
		code := loadLuaFile(file.name)
		includesFile := func(script string) bool { return strings.Contains(script, code) }
		if code == "" || !slices.ContainsFunc(scripts, includesFile) {
			t.Errorf("no script of sourcesOf includes %s", file.path)
		}
	}
}

// Files are loaded by name alone, so one of two files with the same name would hide the other.
func TestLuaFileNamesAreUnique(t *testing.T) {
	t.Parallel()
	pathByName := map[string]string{}
	for _, file := range mustReadLuaFiles(t) {
		if other, isTaken := pathByName[file.name]; isTaken {
			t.Errorf("%s and %s have the same name", other, file.path)
		}
		pathByName[file.name] = file.path
	}
}
