package wire

import "strings"

// A fragment returns a piece of Lua code. It is a function rather than a string so that package initialisation loads no
// Lua, and an application assembles only the scripts that it uses.
type fragment func() string

// include returns a fragment with the code of the named Lua files.
func include(fileNames ...string) fragment {
	return func() string { return loadLuaFiles(fileNames...) }
}

// literal returns a fragment with the given code.
func literal(code string) fragment {
	return func() string { return code }
}

// join concatenates fragments.
func join(fragments ...fragment) fragment {
	return func() string {
		pieces := make([]string, len(fragments))
		for i, code := range fragments {
			pieces[i] = code()
		}
		return strings.Join(pieces, "")
	}
}

// defineLazily returns a Lua function with this name, which runs code at its first call. That function returns a table
// of the functions listed in exports, which code must define. Defining Lua functions takes longer than the rest of an
// acquire or release, so scripts defer the definitions that they seldom need.
func defineLazily(function string, code fragment, exports ...string) fragment {
	return func() string {
		cache := function + "_result"
		return "local " + cache + "\n" +
			"local function " + function + "()\n" +
			"if " + cache + " then return " + cache + " end\n" +
			code() +
			defineExports(exports) +
			cache + " = exports\n" +
			"return exports\n" +
			"end\n"
	}
}

// defineAtOnce is like defineLazily, but runs code immediately, so that the script can also call its functions by name.
func defineAtOnce(function string, code fragment, exports ...string) fragment {
	return func() string {
		return code() +
			defineExports(exports) +
			"local function " + function + "()\n" +
			"return exports\n" +
			"end\n"
	}
}

// defineExports returns Lua code that puts the named functions into the local table "exports".
func defineExports(functions []string) string {
	var code strings.Builder
	code.WriteString("local exports = {\n")
	for _, function := range functions {
		code.WriteString(function + " = " + function + ",\n")
	}
	code.WriteString("}\n")
	return code.String()
}
