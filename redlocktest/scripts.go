package redlocktest

import (
	"bufio"
	"bytes"
	"crypto/sha1" // Redis names scripts by it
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

// scripts runs the Lua scripts of an embedded node. miniredis makes a new Lua
// state for each call, which takes many times as long as a short script; here
// one is kept.
//
// Scripts that want more of Redis than newState has are left to miniredis, and so
// are those of connections that are in a transaction, in another database or
// subscribed.
type scripts struct {
	m           *miniredis.Miniredis
	srv         *server.Server
	connections sync.Map // true for those whose scripts are run here

	// Guarded by the lock of m, under which miniredis executes commands.
	known   map[string]*script // by hash
	state   *lua.LState
	inner   *server.Peer // sends the commands of scripts
	replies bytes.Buffer // to it
	reader  *bufio.Reader
}

type script struct {
	source string
	proto  *lua.FunctionProto // nil for one that is left to miniredis
	told   bool               // miniredis knows it
}

func newScripts(m *miniredis.Miniredis, srv *server.Server) *scripts {
	s := &scripts{m: m, srv: srv, known: make(map[string]*script)}
	s.inner, s.reader = server.NewPeer(bufio.NewWriter(&s.replies)), bufio.NewReader(&s.replies)
	// Only miniredis can make the context of commands that do not take its lock:
	// it is that of the first one of a script.
	srv.SetPreHook(func(c *server.Peer, cmd string, _ ...string) bool {
		if cmd == "PING" {
			s.inner.Ctx = c.Ctx
		}
		return false
	})
	s.dispatch("EVAL", "redis.call('PING')", "0")
	s.state = newState(s.call, s.pcall)
	return s
}

// dispatch has miniredis execute a command of ours.
func (s *scripts) dispatch(args ...string) {
	s.srv.Dispatch(server.NewPeer(bufio.NewWriter(io.Discard)), args)
}

// hook sees each command before miniredis does. It is true for one that has been
// executed.
func (s *scripts) hook(c *server.Peer, cmd string, args []string) bool {
	if c.Ctx == nil { // a connection's first command; those of scripts come with a context
		if _, old := s.connections.LoadOrStore(c, true); !old {
			c.OnDisconnect(func() { s.connections.Delete(c) })
		}
	}
	switch cmd {
	case "MULTI", "SELECT", "SUBSCRIBE", "PSUBSCRIBE":
		s.connections.CompareAndSwap(c, true, false)
	case "SCRIPT", "EVAL", "EVALSHA":
		ours, connection := s.connections.Load(c)
		if !connection || len(args) == 0 {
			return false
		}
		if cmd != "SCRIPT" && ours == true {
			return s.eval(c, cmd, args)
		}
		s.tell(cmd == "SCRIPT" && strings.EqualFold(args[0], "FLUSH"))
	}
	return false
}

// tell has miniredis know the scripts that were run here, before it is asked for
// them; or forgets them.
func (s *scripts) tell(flush bool) {
	s.m.Lock()
	var news []string
	for _, k := range s.known {
		if !k.told {
			k.told = true
			news = append(news, k.source)
		}
	}
	if flush {
		clear(s.known)
		news = nil
	}
	s.m.Unlock()
	for _, source := range news {
		s.dispatch("SCRIPT", "LOAD", source)
	}
}

// eval runs a script, unless that is for miniredis to do.
func (s *scripts) eval(c *server.Peer, cmd string, args []string) bool {
	s.m.Lock()
	defer s.m.Unlock()
	hash := args[0]
	if cmd == "EVAL" {
		sum := sha1.Sum([]byte(args[0]))
		hash = hex.EncodeToString(sum[:])
		if s.known[hash] == nil {
			proto := compile(args[0])
			s.known[hash] = &script{source: args[0], proto: proto, told: proto == nil}
		}
	}
	k := s.known[hash]
	if k == nil || k.proto == nil || len(args) < 2 {
		return false
	}
	keys, err := strconv.Atoi(args[1])
	if err != nil || keys < 0 || keys > len(args)-2 {
		return false // miniredis says what is wrong
	}
	l := s.state
	defer l.SetTop(0)
	l.G.Global.RawSetString("KEYS", list(l, args[2:2+keys]))
	l.G.Global.RawSetString("ARGV", list(l, args[2+keys:]))
	l.Push(l.NewFunctionFromProto(k.proto))
	if err := l.PCall(0, 1, nil); err != nil {
		c.WriteError("ERR Error compiling script (new function): " + err.Error()) // as miniredis has it
		return true
	}
	write(c, l.Get(-1))
	return true
}

// call is redis.call: an error ends the script.
func (s *scripts) call(l *lua.LState) int {
	v, err := s.command(l)
	if err != nil {
		l.Error(lua.LString(err.Error()), 1)
	}
	l.Push(v)
	return 1
}

// pcall is redis.pcall: an error is a reply.
func (s *scripts) pcall(l *lua.LState) int {
	v, err := s.command(l)
	if err != nil {
		v = pair(l, "err", err.Error())
	}
	l.Push(v)
	return 1
}

// command has miniredis execute what a script asks for.
func (s *scripts) command(l *lua.LState) (lua.LValue, error) {
	args := make([]string, l.GetTop())
	for i := range args {
		switch v := l.Get(i + 1).(type) {
		case lua.LString, lua.LNumber:
			args[i] = v.String()
		default:
			l.RaiseError("Lua redis lib command arguments must be strings or integers")
		}
	}
	if len(args) == 0 {
		l.RaiseError("Please specify at least one argument for this redis lib call")
	}
	s.srv.Dispatch(s.inner, args)
	s.inner.Flush()
	reply, err := server.ParseReply(s.reader)
	return value(l, reply), err
}

// compiled has the scripts of all nodes, by their text.
var compiled sync.Map

// compile returns nil for a script that is left to miniredis.
func compile(source string) *lua.FunctionProto {
	if proto, ok := compiled.Load(source); ok {
		return proto.(*lua.FunctionProto)
	}
	var proto *lua.FunctionProto
	if chunk, err := parse.Parse(strings.NewReader(source), "<string>"); err == nil {
		if p, err := lua.Compile(chunk, ""); err == nil && !wantsMore(p) {
			proto = p
			proto.IsVarArg &^= lua.VarArgNeedsArg // a table that no script looks at
		}
	}
	compiled.Store(source, proto)
	return proto
}

// more are the names that a script may know of Redis and newState has not.
var more = []string{"cjson", "coroutine", "debug", "module", "os", "package", "require", "server",
	"log", "replicate_commands", "set_repl", "setresp", "sha1hex", "status_reply"}

func wantsMore(p *lua.FunctionProto) bool {
	return slices.ContainsFunc(p.Constants, func(v lua.LValue) bool {
		name, ok := v.(lua.LString)
		return ok && slices.Contains(more, string(name))
	}) || slices.ContainsFunc(p.FunctionPrototypes, wantsMore)
}
