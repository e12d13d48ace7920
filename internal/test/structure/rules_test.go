package structure_test

import (
	"slices"
	"strings"
)

// mayImport has a row for each top-level directory, including nested modules. The row lists the other directories that
// its source may import, and go-redis if it may import that. Tests may import anything.
var mayImport = map[string]string{
	"quorum":      "",
	"node":        "internal go-redis",
	"redlock":     "node quorum internal go-redis",
	"multilock":   "redlock internal",
	"groups":      "redlock multilock internal",
	"leader":      "redlock internal go-redis",
	"schedule":    "redlock node",
	"fence":       "redlock multilock leader internal",
	"gocron":      "redlock node",
	"otel":        "redlock",
	"prometheus":  "redlock",
	"rueidis":     "redlock node",
	"valkey":      "redlock node",
	"redlocktest": "redlock internal go-redis",
	"internal":    "node quorum redlocktest go-redis",
	"chaos":       "redlock multilock leader node quorum redlocktest internal go-redis",
	"docker":      "chaos",
	"cmd":         "chaos redlock multilock groups node quorum redlocktest internal go-redis",
	"bench":       "chaos redlock multilock leader groups node redlocktest internal go-redis",
	"judge":       "",
	"examples":    "redlock multilock leader schedule fence gocron prometheus redlocktest go-redis",
}

// layers lists the packages of the library from the top down. A package may import only packages of lower
// layers, so none can refer back to the Locker. The architecture page describes each package.
var layers = [][]string{
	{"groups", "fence"},
	{"multilock", "leader", "schedule"},
	{"redlock"},
	{"node"},
	{"internal/locker/engine"},
	{"internal/locker/acquire"},
	{"internal/locker/held", "internal/locker/forceunlock"},
	{"internal/locker/waitqueue"},
	{"internal/locker/stuck"},
	{"internal/locker/claim"},
	{"internal/locker/fleet", "internal/locker/subscriptions", "internal/locker/waiting"},
	{"internal/locker/broadcast", "internal/locker/waiting/nodeview"},
	{"internal/locker/settings", "internal/locker/held/timers", "internal/locker/waiting/nodeclock"},
	{"internal/locker/errs", "internal/locker/freeslots", "internal/locker/waiting/slotlist"},
	{"internal/redis/redisnode"},
	{"internal/redis/transport", "internal/redis/goredis", "internal/redis/address"},
	{"internal/redis/transport/upstream", "internal/redis/transport/pipeline", "internal/redis/transport/health"},
	{"internal/redis/cluster", "internal/redis/servercheck", "internal/redis/goredis/dialer"},
	{"internal/redis/goredis/userclient"},
	{"internal/redis/driver", "internal/redis/transport/ledger"},
	{"internal/redis/wire/printscript"},
	{"internal/redis/wire"},
	{"internal/nodeapi"},
	{"internal/nodeapi/peers"},
	{"internal/nodeerror"},
	{"internal/protocol"},
	{
		"quorum", "internal/keyspace", "internal/locker/admission", "internal/locker/bootclock", "internal/locker/event",
		"internal/locker/tokens", "internal/locker/waiting/timerheap", "internal/locker/held/backlog",
		"internal/redis/goredis/neweroptions", "internal/redis/goredis/resp", "internal/redis/goredis/background",
	},
	{"internal/padding", "internal/opaque", "internal/limits", "internal/excerpt"},
	{lockerHalf, redisHalf}, // These two contain only documentation.
}

// The two halves of internal/ never import each other: lockerHalf calls redisHalf through the interface nodeapi.Node.
const (
	lockerHalf = "internal/locker"
	redisHalf  = "internal/redis"
)

// sharedByBothHalves lists the only internal packages of the library that belong to neither half.
var sharedByBothHalves = []string{
	"internal/protocol", "internal/keyspace", "internal/nodeerror", "internal/opaque", "internal/padding",
	"internal/limits", "internal/excerpt", "internal/nodeapi", "internal/nodeapi/peers",
}

// redisHalfUsers maps each public package that may import redisHalf to the packages of it that it may import. Only the
// constructors in package redlock may create nodes, and so join the two halves.
var redisHalfUsers = map[string]string{
	"redlock": "address cluster goredis/userclient redisnode transport",
	"groups":  "address",
	"node":    "address driver goredis/userclient wire",
}

// goRedisUsers lists the only packages of the library that may import go-redis or its adapter.
var goRedisUsers = []string{
	"internal/redis/goredis", "internal/redis/address", "internal/redis/cluster",
	"internal/redis/goredis/neweroptions", "internal/redis/goredis/userclient",
	"internal/redis/goredis/dialer", "internal/redis/goredis/resp", "internal/redis/redisnode",
	"node", "redlock", "leader",
}

// isTool reports whether a package below internal/ serves tests or benchmarks, and so is not part of the library.
func isTool(pkg string) bool { return isUnder(pkg, "internal/test") }

// impure lists the imports that are forbidden in the decision cores, the deterministic packages without I/O.
var impure = []string{"context", "crypto/rand", "math/rand", "net", "os", "sync"}

// importViolation returns the rule that the package in directory pkg breaks by importing path, or "" if it breaks none.
func importViolation(pkg, path string) string {
	if !topLevelDirMayImport(pkg, path) {
		return "mayImport does not allow it"
	}
	if isDecisionCore(pkg) && isImpureImport(pkg, path) {
		return "a decision core does no I/O"
	}
	target, isOurs := strings.CutPrefix(path, module+"/")
	if isSubcommand(pkg) && isOurs && isSubcommand(target) {
		return "subcommands do not import each other"
	}
	layer := layerOf(pkg)
	if layer < 0 {
		return ""
	}
	isAdapter := slices.Contains([]string{"internal/redis/goredis", "internal/redis/goredis/resp", "internal/redis/goredis/dialer"}, target)
	if (isUnder(path, goRedis) || isAdapter) && !slices.Contains(goRedisUsers, pkg) {
		return "only the adapter and the public packages may use go-redis"
	}
	if !isOurs {
		return ""
	}
	switch {
	case layerOf(target) <= layer:
		return "it is not in a lower layer of the library"
	case isUnder(target, lockerHalf) && pkg == "node":
		return "package node is only for client adapters"
	case isUnder(target, redisHalf) && !isUnder(pkg, redisHalf):
		if !slices.Contains(strings.Fields(redisHalfUsers[pkg]), strings.TrimPrefix(target, redisHalf+"/")) {
			return "the redis half is behind nodeapi.Node"
		}
	case isUnder(target, lockerHalf) && isUnder(pkg, "internal") && !isUnder(pkg, lockerHalf):
		return "only the public packages may import the locker half"
	}
	return ""
}

// placementViolation returns the rule that a package breaks by its location, or "" if it breaks none.
func placementViolation(pkg string) string {
	switch {
	case !isUnder(pkg, "internal") || isTool(pkg):
		return ""
	case !isUnder(pkg, lockerHalf) && !isUnder(pkg, redisHalf) && !slices.Contains(sharedByBothHalves, pkg):
		return "move it to internal/locker, internal/redis or internal/test, or add it to sharedByBothHalves"
	case layerOf(pkg) < 0:
		return "add it to layers"
	}
	return ""
}

func topLevelDirMayImport(pkg, path string) bool {
	directory := topLevelDir(pkg)
	allowed := strings.Fields(mayImport[directory])
	if target, isOurs := strings.CutPrefix(path, module+"/"); isOurs {
		return topLevelDir(target) == directory || slices.Contains(allowed, topLevelDir(target))
	}
	return !isUnder(path, goRedis) || slices.Contains(allowed, "go-redis")
}

func isImpureImport(pkg, path string) bool {
	if isUnder(path, "math/rand") && pkg != "quorum" {
		// The random numbers of the waiting machine are seeded.
		return false
	}
	return slices.ContainsFunc(impure, func(root string) bool { return isUnder(path, root) })
}

// layerOf returns the index of a package in layers, or -1 if the package is not part of the library.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, pkg) })
}

func isDecisionCore(pkg string) bool {
	return pkg == "quorum" || isUnder(pkg, "internal/locker/waiting") || pkg == "internal/redis/transport/ledger"
}

func isSubcommand(pkg string) bool {
	return strings.HasPrefix(pkg, "cmd/redlock/internal/") && strings.HasSuffix(pkg, "cmd")
}

// isProduct reports whether a package belongs to the library, to its test nodes or to the command.
func isProduct(pkg string) bool {
	return layerOf(pkg) >= 0 || isUnder(pkg, "redlocktest") || isUnder(pkg, "cmd")
}

func isUnder(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

func topLevelDir(path string) string {
	directory, _, _ := strings.Cut(path, "/")
	return directory
}
