package embedded

import (
	"bufio"
	"bytes"
	"crypto/sha1" // Redis identifies a script by its SHA-1 hash.
	"encoding/hex"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// scriptRunner runs the Lua scripts of one server in a single, reused Lua state. miniredis creates a new state for
// each call, which takes many times as long as running a short script.
//
// Two kinds of call are left to miniredis: scripts that use one of the unsupportedNames, and calls on a connection
// that has begun a transaction, selected a database or subscribed.
type scriptRunner struct {
	// store is the miniredis that holds the data. Its lock, under which miniredis executes commands, also guards
	// cache, luaState, scriptClient, replyBuffer and replyReader.
	store *miniredis.Miniredis
	// dispatcher is the part of miniredis that executes commands.
	dispatcher *server.Server
	// eligibleClients maps the *server.Peer of each client connection to a bool: true if the runner may run that
	// connection's scripts, and false if they are left to miniredis.
	eligibleClients sync.Map

	// cache holds the scripts that clients have sent with EVAL or SCRIPT LOAD, by SHA-1 hash.
	cache    map[string]*cachedScript
	luaState *lua.LState
	// scriptClient is the pseudo-connection on which redis.call sends commands to miniredis.
	scriptClient *server.Peer
	// replyBuffer receives the replies that miniredis writes to scriptClient.
	replyBuffer bytes.Buffer
	// replyReader reads from replyBuffer.
	replyReader *bufio.Reader
}

// cachedScript is an entry in the script cache of a scriptRunner.
type cachedScript struct {
	source string
	// bytecode is the compiled script, or nil if the script is left to miniredis.
	bytecode *lua.FunctionProto
	// knownToMiniredis is true if the script has also been given to miniredis, which has a script cache of its own.
	knownToMiniredis bool
}

// newScriptRunner returns a runner for a started miniredis. It overwrites the pre-hook of that miniredis.
func newScriptRunner(store *miniredis.Miniredis) *scriptRunner {
	r := &scriptRunner{store: store, dispatcher: store.Server(), cache: make(map[string]*cachedScript)}
	r.scriptClient = server.NewPeer(bufio.NewWriter(&r.replyBuffer))
	r.replyReader = bufio.NewReader(&r.replyBuffer)
	// The commands of a script must not take the lock of miniredis, which is already held. They need a special
	// connection context for that, which only miniredis can create. So have miniredis run a script of one command,
	// and keep the context of that command.
	r.dispatcher.SetPreHook(func(client *server.Peer, cmd string, _ ...string) bool {
		if cmd == "PING" {
			r.scriptClient.Ctx = client.Ctx
		}
		return false
	})
	dispatch(r.dispatcher, "EVAL", "redis.call('PING')", "0")
	r.luaState = newLuaState(r.redisCall, r.redisPcall)
	return r
}

// dispatch makes miniredis execute a command, and discards the reply.
func dispatch(dispatcher *server.Server, args ...string) {
	dispatcher.Dispatch(server.NewPeer(bufio.NewWriter(io.Discard)), args)
}

// handleCommand sees each command before miniredis does. It returns true if it has executed the command, and false
// if miniredis is to execute the command.
func (r *scriptRunner) handleCommand(client *server.Peer, cmd string, args []string) bool {
	// A client has no context before its first command. The commands of a script always come with a context.
	if client.Ctx == nil {
		_, alreadyKnown := r.eligibleClients.LoadOrStore(client, true)
		if !alreadyKnown {
			client.OnDisconnect(func() { r.eligibleClients.Delete(client) })
		}
	}
	switch cmd {
	case "MULTI", "SELECT", "SUBSCRIBE", "PSUBSCRIBE":
		r.eligibleClients.CompareAndSwap(client, true, false)
	case "SCRIPT", "EVAL", "EVALSHA":
		eligible, isClientConnection := r.eligibleClients.Load(client)
		if !isClientConnection || len(args) == 0 {
			return false
		}
		switch {
		case cmd != "SCRIPT" && eligible == true:
			return r.eval(client, cmd, args)
		case eligible == true && len(args) == 2 && strings.EqualFold(args[0], "LOAD"):
			return r.load(client, args[1])
		case cmd == "SCRIPT" && strings.EqualFold(args[0], "FLUSH"):
			r.flushCache()
		default:
			r.copyCacheToMiniredis()
		}
	}
	return false
}

// load executes SCRIPT LOAD, for which miniredis would parse the script each time. It returns false, without a
// reply, if the script is left to miniredis.
func (r *scriptRunner) load(client *server.Peer, source string) bool {
	r.store.Lock()
	defer r.store.Unlock()
	hash := r.addToCacheLocked(source)
	if r.cache[hash].bytecode == nil {
		return false
	}
	client.WriteBulk(hash)
	return true
}

// addToCacheLocked compiles a script unless the cache has it, and returns its hash. The caller holds the store's lock.
func (r *scriptRunner) addToCacheLocked(source string) (hash string) {
	hash = sha1Hex(source)
	if r.cache[hash] == nil {
		bytecode := compile(source)
		r.cache[hash] = &cachedScript{source: source, bytecode: bytecode, knownToMiniredis: bytecode == nil}
	}
	return hash
}

// flushCache forgets all scripts.
func (r *scriptRunner) flushCache() {
	r.store.Lock()
	defer r.store.Unlock()
	clear(r.cache)
}

// copyCacheToMiniredis loads the scripts that only the runner knows into miniredis. It must be called before
// miniredis executes a command that may refer to a script by its hash.
func (r *scriptRunner) copyCacheToMiniredis() {
	r.store.Lock()
	var sources []string
	for _, script := range r.cache {
		if !script.knownToMiniredis {
			script.knownToMiniredis = true
			sources = append(sources, script.source)
		}
	}
	r.store.Unlock()
	// The commands pass through handleCommand, which must leave them to miniredis.
	loader := server.NewPeer(bufio.NewWriter(io.Discard))
	r.eligibleClients.Store(loader, false)
	defer r.eligibleClients.Delete(loader)
	for _, source := range sources {
		r.dispatcher.Dispatch(loader, []string{"SCRIPT", "LOAD", source})
	}
}

// eval executes EVAL or EVALSHA. It returns false, without a reply, if the call is left to miniredis.
func (r *scriptRunner) eval(client *server.Peer, cmd string, args []string) bool {
	r.store.Lock()
	defer r.store.Unlock()
	hash := args[0]
	if cmd == "EVAL" {
		hash = r.addToCacheLocked(args[0])
	}
	script := r.cache[hash]
	if script == nil || script.bytecode == nil || len(args) < 2 {
		return false
	}
	keyCount, err := strconv.Atoi(args[1])
	if err != nil || keyCount < 0 || keyCount > len(args)-2 {
		return false // miniredis will reply with the proper error.
	}
	state := r.luaState
	defer state.SetTop(0)
	state.G.Global.RawSetString("KEYS", stringsToLua(state, args[2:2+keyCount]))
	state.G.Global.RawSetString("ARGV", stringsToLua(state, args[2+keyCount:]))
	state.Push(state.NewFunctionFromProto(script.bytecode))
	if err := state.PCall(0, 1, nil); err != nil {
		// miniredis uses this wording for errors at run time too.
		client.WriteError("ERR Error compiling script (new function): " + err.Error())
		return true
	}
	writeLuaValue(client, state.Get(-1))
	return true
}

// sha1Hex returns the SHA-1 hash of a text in hexadecimal digits.
func sha1Hex(text string) string {
	sum := sha1.Sum([]byte(text))
	return hex.EncodeToString(sum[:])
}

// redisCall implements redis.call, which ends the script if the command fails.
func (r *scriptRunner) redisCall(state *lua.LState) int {
	reply, err := r.executeScriptCommand(state)
	if err != nil {
		state.Error(lua.LString(err.Error()), 1)
	}
	state.Push(reply)
	return 1
}

// redisPcall implements redis.pcall, which returns the error to the script if the command fails.
func (r *scriptRunner) redisPcall(state *lua.LState) int {
	reply, err := r.executeScriptCommand(state)
	if err != nil {
		reply = singleFieldTable(state, "err", err.Error())
	}
	state.Push(reply)
	return 1
}

// executeScriptCommand makes miniredis execute the command whose words are on the Lua stack, and returns the reply.
func (r *scriptRunner) executeScriptCommand(state *lua.LState) (lua.LValue, error) {
	args := make([]string, state.GetTop())
	for i := range args {
		switch arg := state.Get(i + 1).(type) {
		case lua.LString, lua.LNumber:
			args[i] = arg.String()
		default:
			state.RaiseError("Lua redis lib command arguments must be strings or integers")
		}
	}
	if len(args) == 0 {
		state.RaiseError("Please specify at least one argument for this redis lib call")
	}
	r.dispatcher.Dispatch(r.scriptClient, args)
	r.scriptClient.Flush()
	reply, err := server.ParseReply(r.replyReader)
	return replyToLua(state, reply), err
}

// bytecodeBySource caches the results of compile for all servers, by the text of the script.
var bytecodeBySource sync.Map

// compile returns the bytecode of a script. It returns nil if the script is to be left to miniredis, because the
// script does not compile or uses one of the unsupportedNames.
func compile(source string) *lua.FunctionProto {
	if cached, ok := bytecodeBySource.Load(source); ok {
		return cached.(*lua.FunctionProto)
	}
	bytecode := compileUncached(source)
	bytecodeBySource.Store(source, bytecode)
	return bytecode
}

func compileUncached(source string) *lua.FunctionProto {
	chunk, err := parse.Parse(strings.NewReader(source), "<string>")
	if err != nil {
		return nil
	}
	bytecode, err := lua.Compile(chunk, "")
	if err != nil || usesUnsupportedName(bytecode) {
		return nil
	}
	bytecode.IsVarArg &^= lua.VarArgNeedsArg // No script reads the table "arg", so calls need not create it.
	return bytecode
}

// unsupportedNames lists the libraries and functions that Redis offers to scripts and newLuaState does not.
var unsupportedNames = []string{
	"cjson", "coroutine", "debug", "module", "os", "package", "require",
	"log", "replicate_commands", "setresp", "status_reply",
}

// usesUnsupportedName reports whether a function, or a function nested in it, mentions one of the unsupportedNames.
func usesUnsupportedName(function *lua.FunctionProto) bool {
	for _, constant := range function.Constants {
		name, isString := constant.(lua.LString)
		if isString && slices.Contains(unsupportedNames, string(name)) {
			return true
		}
	}
	return slices.ContainsFunc(function.FunctionPrototypes, usesUnsupportedName)
}
