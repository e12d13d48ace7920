package wire

import (
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
)

// variant selects one of the forms in which a script is sent. Each form has its own prelude, which
// defines the local variables namespace, in_cluster and behind_sentinel, and the function read_info. On a hash slot,
// namespace ends with the slot's tag. A form without a namespace also omits it from the keys.
//
// The namespace is an argument rather than a part of the source, because a server caches each distinct source
// permanently. Most clients have no namespace, and their variant saves the server that argument.
type variant uint8

const (
	// defaultVariant is for the default namespace.
	defaultVariant variant = iota
	// namespaceVariant takes the namespace as a further argument, before the receipt.
	namespaceVariant
	// witnessVariant is like namespaceVariant, and uses witness.lua instead of INFO.
	witnessVariant
	// slotVariant is for a node that is a hash slot. It takes the namespace followed by the node's hash tag.
	slotVariant
	// slotWitnessVariant is like slotVariant, and uses witness.lua instead of INFO.
	slotWitnessVariant
	// sentinelVariant is like namespaceVariant, for a master that needs its replicas to vote; see replicas.lua.
	sentinelVariant
	// unguardedVariant is like defaultVariant, for a client without the restart guard. Only such a client
	// uses a cluster other than by voters, so the prelude includes cross-slot.lua.
	unguardedVariant
	// unguardedNamespaceVariant is like unguardedVariant, and takes the namespace.
	unguardedNamespaceVariant

	variantCount
)

// variantFor returns the variant that a client with these rules sends.
func variantFor(rules *protocol.Rules) variant {
	hasNamespace := rules.Namespace != "" || protocol.NodeSpaceOf(rules).RenamesKeys()
	switch {
	case rules.HashTag != "" && rules.Witness:
		return slotWitnessVariant
	case rules.HashTag != "":
		return slotVariant
	case rules.Witness:
		return witnessVariant
	case rules.Sentinel:
		return sentinelVariant
	case !rules.Guard && hasNamespace:
		return unguardedNamespaceVariant
	case !rules.Guard:
		return unguardedVariant
	case hasNamespace:
		return namespaceVariant
	}
	return defaultVariant
}

// takesNamespace reports whether the namespace follows the other arguments of a script.
func (v variant) takesNamespace() bool { return v != defaultVariant && v != unguardedVariant }

// mayCrossHashSlots reports whether a script may run on a cluster with keys in several hash slots; see cross-slot.lua.
// A client that asks for the witness gets its variant also without the guard.
func (v variant) mayCrossHashSlots() bool {
	return v == unguardedVariant || v == unguardedNamespaceVariant || v == witnessVariant
}

// returnIfOnlyLoadedLua ends the script of a load command; see [Encoder.EncodeLoad].
const returnIfOnlyLoadedLua = "if #KEYS == 0 then\nreturn 0\nend\n"

// source returns the whole script with this body.
func (v variant) source(body string) string {
	code := returnIfOnlyLoadedLua + "local function run()\n" + v.prelude(body) + body + "end\n" + loadLuaFiles("receipt")
	if v.takesNamespace() {
		return code
	}
	return withoutNamespace(code)
}

// withoutNamespace takes the empty namespace out of the keys in code, because Lua would copy each key to put it there.
func withoutNamespace(code string) string { return strings.ReplaceAll(code, "namespace .. ", "") }

// prelude returns the code that comes before the body of a script.
func (v variant) prelude(body string) string {
	code := "local namespace = ''\n"
	if v.takesNamespace() {
		code = "local namespace = table.remove(ARGV)\n"
	}
	if v.mayCrossHashSlots() && (strings.Contains(body, "'EXISTS'") || strings.Contains(body, "'DEL'")) {
		code += loadLuaFiles("cross-slot")
	}
	if strings.Contains(body, "in_cluster") {
		code += fmt.Sprintf("local in_cluster = %t\n", v == slotVariant || v == slotWitnessVariant)
	}
	if strings.Contains(body, "behind_sentinel") {
		code += fmt.Sprintf("local behind_sentinel = %t\n", v == sentinelVariant)
	}
	switch {
	case !strings.Contains(body, "read_info"):
		return code
	case v == witnessVariant, v == slotWitnessVariant:
		return code + loadLuaFiles("witness")
	}
	return code + loadLuaFiles("info")
}
