package embedded

import (
	"strings"

	"github.com/alicebob/miniredis/v2/server"
	lua "github.com/yuin/gopher-lua"
)

// newLuaState returns a Lua state with the libraries and redis functions that most scripts need. As in Redis,
// a script fails if it creates a global variable or reads one that does not exist.
func newLuaState(call, pcall lua.LGFunction) *lua.LState {
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenTable, lua.OpenString, lua.OpenMath} {
		state.Push(state.NewFunction(open))
		state.Call(0, 0)
	}
	redis := state.NewTable()
	redis.RawSetString("call", state.NewFunction(call))
	redis.RawSetString("pcall", state.NewFunction(pcall))
	redis.RawSetString("error_reply", state.NewFunction(redisErrorReply))
	redis.RawSetString("sha1hex", state.NewFunction(redisSHA1Hex))
	redis.RawSetString("set_repl", state.NewFunction(redisSetRepl))
	state.SetGlobal("redis", redis)
	state.SetGlobal("server", redis) // Valkey and miniredis know the library by this name too.

	globalsGuard := state.NewTable()
	for metamethod, attempt := range map[string]string{"__newindex": "create", "__index": "access nonexistent"} {
		globalsGuard.RawSetString(metamethod, state.NewFunction(func(state *lua.LState) int {
			state.RaiseError("Script attempted to %s global variable '%s'", attempt, state.CheckString(2))
			return 0
		}))
	}
	state.SetMetatable(state.G.Global, globalsGuard)
	state.SetTop(0)
	return state
}

// redisErrorReply implements redis.error_reply. A text of one word has no error code, and gets the code ERR.
func redisErrorReply(state *lua.LState) int {
	text := strings.TrimPrefix(state.CheckString(1), "-")
	if !strings.Contains(text, " ") {
		text = "ERR " + text
	}
	state.Push(singleFieldTable(state, "err", text))
	return 1
}

// redisSHA1Hex implements redis.sha1hex.
func redisSHA1Hex(state *lua.LState) int {
	requireOneArgument(state)
	state.Push(lua.LString(sha1Hex(lua.LVAsString(state.Get(1)))))
	return 1
}

// redisSetRepl implements redis.set_repl as a no-op, because an embedded server sends no commands to replicas.
func redisSetRepl(state *lua.LState) int {
	requireOneArgument(state)
	return 0
}

// requireOneArgument ends the script unless the function that it has called got exactly one argument.
func requireOneArgument(state *lua.LState) {
	if state.GetTop() != 1 {
		state.Error(lua.LString("wrong number of arguments"), 1)
	}
}

// stringsToLua returns a Lua array of the words.
func stringsToLua(state *lua.LState, words []string) *lua.LTable {
	table := state.CreateTable(len(words), 0)
	for _, word := range words {
		table.Append(lua.LString(word))
	}
	return table
}

// replyToLua converts the reply of a command to the value that redis.call returns to a script.
func replyToLua(state *lua.LState, reply any) lua.LValue {
	switch r := reply.(type) {
	case int:
		return lua.LNumber(r)
	case string:
		return lua.LString(r)
	case server.Simple:
		return singleFieldTable(state, "ok", string(r))
	case []any:
		table := state.CreateTable(len(r), 0)
		for _, v := range r {
			table.Append(replyToLua(state, v))
		}
		return table
	}
	return lua.LFalse
}

// singleFieldTable returns the table {key = text}, which is how a script represents a status ("ok") or an
// error ("err").
func singleFieldTable(state *lua.LState, key, text string) *lua.LTable {
	table := state.CreateTable(0, 1)
	table.RawSetString(key, lua.LString(text))
	return table
}

// writeLuaValue sends the return value of a script to the client.
func writeLuaValue(client *server.Peer, v lua.LValue) {
	switch v := v.(type) {
	case lua.LBool:
		if v {
			client.WriteInt(1)
			return
		}
	case lua.LNumber:
		client.WriteInt(int(v))
		return
	case lua.LString:
		client.WriteBulk(string(v))
		return
	case *lua.LTable:
		writeLuaTable(client, v)
		return
	}
	client.WriteNull()
}

// writeLuaTable sends a table to the client as an error, as a status, or as an array that ends before the
// first nil.
func writeLuaTable(client *server.Peer, table *lua.LTable) {
	if text := table.RawGetString("err"); text != lua.LNil {
		client.WriteError(text.String())
		return
	}
	if text := table.RawGetString("ok"); text != lua.LNil {
		client.WriteInline(text.String())
		return
	}
	length := 0
	for table.RawGetInt(length+1) != lua.LNil {
		length++
	}
	client.WriteLen(length)
	for i := range length {
		writeLuaValue(client, table.RawGetInt(i+1))
	}
}
