package wire

// This file lists the scripts and their files for the printscript command and for tests. No Locker needs it.

import (
	"io/fs"
	"path"
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
)

// ScriptSources returns the source of every script that a client with these rules may send.
func ScriptSources(rules *protocol.Rules) []string { return sourcesOf(variantFor(rules)) }

func sourcesOf(v variant) []string {
	scripts := []scriptVariants{askVoteScriptFor(v), recountScript, rollCallScript}
	for _, operation := range operations {
		if operation.infoSection == "" {
			scripts = append(scripts, operation.script)
		}
	}
	assembled := []string{missingCommandsLua(), voidEpochLua()}
	for _, variants := range scripts {
		assembled = append(assembled, variants[v]().source)
	}
	return assembled
}

// LuaFile is one of the files from which scripts are assembled.
type LuaFile struct {
	// Path is relative to the directory of this package.
	Path string
	// Text is the file with its constants replaced.
	Text string
	// Code is Text without comments and indentation, as a script contains it.
	Code string
}

// LuaFiles returns all Lua files. A file appears a second time if it differs in scripts without a namespace.
func LuaFiles() []LuaFile {
	paths, _ := fs.Glob(sources, "lua/*/*.lua") // Only a malformed pattern is an error.
	var files []LuaFile
	for _, file := range paths {
		name := strings.TrimSuffix(path.Base(file), ".lua")
		text := luaConstantReplacer.Replace(readLuaFile(name))
		code := loadLuaFile(name)
		if code == "" { // A file that has only comments appears in no script.
			continue
		}
		files = append(files, LuaFile{Path: file, Text: text, Code: code})
		if withoutNamespace(code) != code {
			files = append(files, LuaFile{Path: file, Text: withoutNamespace(text), Code: withoutNamespace(code)})
		}
	}
	return files
}
