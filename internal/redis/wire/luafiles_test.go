package wire

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// luaFile is one Lua file of this package. name omits the directory and the extension.
type luaFile struct{ path, name, text string }

// mustReadLuaFiles returns all Lua files. It reads the disk, so that it also finds a file that is not embedded.
func mustReadLuaFiles(t *testing.T) []luaFile {
	t.Helper()
	var files []luaFile
	err := fs.WalkDir(os.DirFS("."), scriptFolder, func(file string, _ fs.DirEntry, err error) error {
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
	scripts := []scriptVariants{askVoteScript, askWitnessScript, recountScript, rollCallScript}
	for _, operation := range operations {
		if operation.infoSection == "" {
			scripts = append(scripts, operation.script)
		}
	}
	assembled := []string{missingCommandsLua(), voidEpochLua()}
	for _, variants := range scripts {
		for _, assemble := range variants {
			assembled = append(assembled, assemble().source)
		}
	}
	return assembled
}

// A file that ends the body of a script belongs in lua. A file whose header comment declares it part of a fast path
// belongs in lua/fast. Every other included file belongs in lua/lib.
func TestLuaFilesAreInTheirFolders(t *testing.T) {
	t.Parallel()
	fastPathHeader := regexp.MustCompile(`^-- (This is the|This file has the|The) fast path`)
	scripts := assembledScripts()
	for _, file := range mustReadLuaFiles(t) {
		code := loadLuaFile(file.name)
		includesFile := func(script string) bool { return strings.Contains(script, code) }
		endsWithFile := func(script string) bool { return strings.HasSuffix(strings.TrimSuffix(script, ScriptEnd), code) }
		wantDir := libraryFolder
		switch {
		case !slices.ContainsFunc(scripts, includesFile):
			t.Errorf("no script of assembledScripts includes %s", file.path)
			continue
		case slices.ContainsFunc(scripts, endsWithFile):
			wantDir = scriptFolder
		case fastPathHeader.MatchString(file.text):
			wantDir = fastPathFolder
		}
		require.Equal(t, "the directory of "+file.path, path.Dir(file.path), wantDir)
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
