package wire

import (
	"embed"
	"strconv"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// sources has one directory of Lua files for each subject. No two files share a name, so code and comments name a
// file without its directory.
//
//go:embed lua/*/*.lua
var sources embed.FS

// loadLuaFiles returns the joined code of the named Lua files.
func loadLuaFiles(fileNames ...string) string {
	var code strings.Builder
	for _, name := range fileNames {
		code.WriteString(loadLuaFile(name))
	}
	return code.String()
}

// loadedLuaFiles has the results of loadLuaFile by name, because many scripts include the same files.
var loadedLuaFiles = struct {
	sync.Mutex
	codeByName map[string]string
}{codeByName: make(map[string]string)}

// loadLuaFile returns the code of the named Lua file, with each "${name}" replaced by its constant. It strips
// comments and indentation to keep the script small. It takes every "--" for the start of a comment, so no Lua string
// literal may contain one.
func loadLuaFile(name string) string {
	loadedLuaFiles.Lock()
	defer loadedLuaFiles.Unlock()
	if code, isLoaded := loadedLuaFiles.codeByName[name]; isLoaded {
		return code
	}
	var statements strings.Builder
	for line := range strings.Lines(readLuaFile(name)) {
		statement, _, _ := strings.Cut(line, "--")
		statement = strings.TrimSpace(statement)
		if statement != "" {
			statements.WriteString(statement)
			statements.WriteByte('\n')
		}
	}
	code := luaConstantReplacer.Replace(statements.String())
	loadedLuaFiles.codeByName[name] = code
	return code
}

// readLuaFile returns the text of the named Lua file, from whichever directory has it.
func readLuaFile(name string) string {
	directories, _ := sources.ReadDir("lua") // An embedded directory always exists.
	for _, directory := range directories {
		source, err := sources.ReadFile("lua/" + directory.Name() + "/" + name + ".lua")
		if err == nil {
			return string(source)
		}
	}
	// TestEveryLuaFileIsUsed assembles every script, so it finds a misspelt name.
	panic("wire: there is no file " + name + ".lua")
}

// WitnessUnusable is part of the error with which a script ends if the server does not encode strings as
// witness.lua expects.
const WitnessUnusable = "the witness has an unexpected encoding"

// The epoch is stored as the string identity|MaxTTL|N|admitted|quarantine|floor (R9). Every client matches exactly
// this pattern, so any further fact needs a key of its own. [protocol.ParseEpoch] reads the same text in Go.
const (
	// epochPattern is the Lua pattern that captures the fields of an epoch.
	epochPattern = "^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$"
	// epochFormat is the format with which Lua's string.format writes an epoch.
	epochFormat = "%s|%.0f|%s|%.0f|%.0f|%s"
)

// luaConstantReplacer replaces the placeholders in Lua files by the names of keys and by other constants.
var luaConstantReplacer = newLuaConstantReplacer()

func newLuaConstantReplacer() *strings.Replacer {
	pairs := []string{
		"${locker_id_length}", strconv.Itoa(protocol.LockerIDLength),
		"${locker_id_pattern}", strings.Repeat(".", protocol.LockerIDLength),
		"${reader_mark_position}", strconv.Itoa(protocol.LockerIDLength + 1), // Lua counts from 1.
		"${stem_length}", strconv.Itoa(protocol.StemLength),
		"${max_whole_value}", strconv.Itoa(protocol.MaxWholeValue),
		"${readers_marker}", protocol.ReadersMarker,
		"${barrier_marker}", protocol.BarrierMarker,
		"${long_locks_per_page}", strconv.Itoa(protocol.LongLocksPerPage),
		"${long_lock_page_bytes}", strconv.Itoa(protocol.LongLockPageBytes),
		"${max_tombstones}", strconv.Itoa(protocol.MaxTombstones),
		"${replica_lag}", strconv.FormatInt(protocol.ReplicaLag.Milliseconds(), 10),
		"${max_slots_ahead_of_fair}", strconv.Itoa(protocol.MaxSlotsAheadOfFair),
		"${permit_confirmation_timeout}", strconv.FormatInt(protocol.PermitConfirmationTimeout.Milliseconds(), 10),
		"${watcher_ticket_offset}", strconv.FormatInt(protocol.WatcherTicketOffset, 10),
		"${witness_unusable}", WitnessUnusable,
		"${epoch_pattern}", epochPattern,
		"${epoch_format}", epochFormat,
	}
	for name, text := range keyspace.ScriptConstants() {
		pairs = append(pairs, "${"+name+"}", text)
	}
	return strings.NewReplacer(pairs...)
}
