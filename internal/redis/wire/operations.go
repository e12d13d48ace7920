package wire

import "github.com/quorumlock/redlock/internal/protocol"

// operation describes how the command of one Op is written, and how its result is read.
type operation struct {
	// script is the Lua script that performs the operation.
	script scriptVariants
	// infoSection is set instead of script if the operation is a plain INFO command, which some
	// servers do not allow in scripts.
	infoSection string
	// keys lists the KEYS of the script.
	keys []keyKind
	// arguments writes or reads the ARGV of the script; see argumentCodec. It is nil if there are none.
	arguments func(*argumentCodec, *protocol.Request)
	// argumentsPerLock is set if the script takes several locks at once and returns a list of results.
	// It writes or reads the arguments of one lock, which follow the shared arguments.
	argumentsPerLock func(*argumentCodec, *protocol.Request)
	// parseResult turns the script's result into a reply. It is not called if the result says that the
	// node does not vote. ok is false for a result that the script never returns.
	parseResult func(req *protocol.Request, result any) (reply protocol.Reply, ok bool)
	// nonIdempotentResult is the result with which the script reports that it has made its change, such as
	// deleting a key. Running the request again would give a different result. The field is 0 if the
	// script has no such result.
	nonIdempotentResult int64
}

// extendScript serves two operations. ParseCommand reads the commands of both as those of OpExtend.
var extendScript = newScript(guardLua, placeholdersLua, include("check-old-master", "readers", "barrier", "read-holders", "extend-fast", "queue-key", "cut-value", "extend"))

// operations describes the command and the result of each operation. It is indexed by Op.
var operations = [protocol.OpCount]operation{
	protocol.OpAcquire: {
		script:           newScript(doubtLua, askReplicasLua, evictionChecksLua, include("queue-key", "acquire-fast"), lazyVoteAfterDoubtLua, acquiringLua, include("cut-value", "acquire")),
		keys:             []keyKind{lockKeys, guardKeys},
		arguments:        acquireArguments,
		argumentsPerLock: acquireArgumentsPerLock,
		parseResult:      parseGrant,
	},
	protocol.OpAcquireAll: {
		script:      newScript(lazyVoteLua, include("queue-key"), acquiringLua, include("cut-value", "acquire-all")),
		keys:        []keyKind{entryKeys, guardKeys},
		arguments:   acquireAllArguments,
		parseResult: parseAcquireAll,
	},
	protocol.OpExtend: {
		script:              extendScript,
		keys:                []keyKind{lockKeys, guardKeys},
		arguments:           extendArguments,
		argumentsPerLock:    extendArgumentsPerLock,
		parseResult:         parseExtend,
		nonIdempotentResult: resultKeyRestored,
	},
	protocol.OpExtendMany: {
		// ParseReply reads the result for each entry as that of an OpExtend.
		script:              extendScript,
		keys:                []keyKind{entryKeys, guardKeys},
		arguments:           extendManyArguments,
		nonIdempotentResult: resultKeyRestored,
	},
	protocol.OpRelease: {
		script:              newScript(include("queue-key", "release-one-fast", "read-holders", "release-fast"), lazyReleaseLua, include("release")),
		keys:                []keyKind{lockKeys},
		argumentsPerLock:    releaseArgumentsPerLock,
		parseResult:         parseYesOrNo,
		nonIdempotentResult: resultYes,
	},
	protocol.OpResume: {
		script:           newScript(guardLua, queueLua, longLocksLua, include("barrier", "holds-key", "cut-value", "resume")),
		keys:             []keyKind{lockKeys, guardKeys},
		arguments:        grantArguments,
		argumentsPerLock: resumeArgumentsPerLock,
		parseResult:      parseGrant,
	},
	protocol.OpFence: {
		script:      newScript(lazyVoteLua, include("clock", "check-old-master", "readers", "holds-key", "raise-token")),
		keys:        []keyKind{lockKeys, countersKey, epochKey},
		arguments:   fenceArguments,
		parseResult: parseYesOrNo,
	},
	protocol.OpExpire: {
		script:              newScript(releaseLua, include("holds-key", "release-to-placeholder")),
		keys:                []keyKind{lockKeys},
		argumentsPerLock:    expireArgumentsPerLock,
		parseResult:         parseYesOrNo,
		nonIdempotentResult: resultYes,
	},
	protocol.OpCheckHolder: {
		script:      newScript(include("readers", "cut-value", "check-holder")),
		keys:        []keyKind{lockKeys},
		arguments:   valueArgument,
		parseResult: parseCheckHolder,
	},
	protocol.OpInspect: {
		script:      newScript(include("readers", "barrier", "cut-value", "inspect")),
		keys:        []keyKind{lockKeys},
		arguments:   inspectArguments,
		parseResult: parseInspect,
	},
	protocol.OpForce: {
		script:              newScript(releaseLua, include("cut-value", "force-release")),
		keys:                []keyKind{lockKeys},
		arguments:           forceArguments,
		parseResult:         parseYesOrNo,
		nonIdempotentResult: resultYes,
	},
	protocol.OpScan: {
		script:      newScript(include("readers", "scan")),
		keys:        []keyKind{epochKey},
		arguments:   typed(scanArguments),
		parseResult: parseScan,
	},

	protocol.OpPoll: {
		script:      newScript(beforeFastPathLua, include("cut-value", "poll-fast", "raise-counter"), afterFastPathLua, include("vacancies", "handed-off-permits", "poll")),
		keys:        []keyKind{lockKeys, queueKey, guardKeys},
		arguments:   pollArguments,
		parseResult: parsePoll,
	},
	protocol.OpHandoff: {
		script:              newScript(beforeFastPathLua, handoffFastPathsLua, afterFastPathLua, unlistLua, include("handoff")),
		keys:                []keyKind{lockKeys, queueKey, guardKeys},
		arguments:           handoffArguments,
		parseResult:         parseYesOrNo,
		nonIdempotentResult: resultYes,
	},
	protocol.OpSlots: {
		script:      newScript(queueLua, include("vacancies", "slot-listing", "list-free-slots")),
		keys:        []keyKind{lockKeys, queueKey},
		arguments:   slotsArguments,
		parseResult: parseSlots,
	},
	protocol.OpRelay: {
		script:      newScript(queueLua, include("relay-release")),
		keys:        []keyKind{lockKeys},
		arguments:   valueArgument,
		parseResult: parseYesOrNo,
	},
	protocol.OpEcho: {
		script:      newScript(include("publish", "echo")),
		keys:        []keyKind{epochKey},
		arguments:   typed(echoArguments),
		parseResult: parseYesOrNo,
	},

	protocol.OpMark: {
		script:      newScript(voterLua, placeholdersLua, include("read-catch-up-state")),
		keys:        []keyKind{epochKey, countersKey},
		arguments:   markArguments,
		parseResult: parseMark,
	},
	protocol.OpCatchUp: {
		script:      newScript(voteLua, include("ttl-record", "token-floor", "catch-up")),
		keys:        []keyKind{epochKey, countersKey},
		arguments:   typed(catchUpArguments),
		parseResult: parseYesOrNo,
	},
	protocol.OpSurvey: {
		script:      newScript(include("read-only"), voteLua, placeholdersLua, include("check-empty")),
		keys:        []keyKind{epochKey, countersKey},
		arguments:   typed(surveyArguments),
		parseResult: parseSurvey,
	},
	protocol.OpVouch: {
		script:              newScript(voteLua, include("epoch-records", "token-floor", "bootstrap")),
		keys:                []keyKind{epochKey, identityKey},
		arguments:           typed(vouchArguments),
		parseResult:         parseYesOrNo,
		nonIdempotentResult: resultYes,
	},
	protocol.OpSetMaxTTL: {
		script:      newScript(include("epoch-fields", "epoch", "clock", "ttl-record", "set-max-ttl")),
		keys:        []keyKind{epochKey, countersKey},
		arguments:   setMaxTTLArguments,
		parseResult: parseSetMaxTTL,
	},
	protocol.OpWatch: {
		script:      newScript(voteLua, placeholdersLua, lazyListChecksLua, include("report-status", "token-floor", "periodic-check")),
		keys:        []keyKind{epochKey},
		arguments:   typed(watchArguments),
		parseResult: parseEpochStatus,
	},
	protocol.OpCheckWrite: {
		script:      newScript(guardLua, include("check-write")),
		keys:        []keyKind{lockKeys, guardKeys},
		arguments:   checkWriteArguments,
		parseResult: parseYesOrNo,
	},
	protocol.OpAdmit: {
		script:      newScript(voteLua, placeholdersLua, include("epoch-records", "head-start", "report-status", "token-floor", "start-quarantine")),
		keys:        []keyKind{epochKey, identityKey, countersKey},
		arguments:   typed(admitArguments),
		parseResult: parseAdmit,
	},
	protocol.OpReadLongLocks: {
		script:      newScript(voterLua, include("readers", "queue-key", "derived-keys", "long-lock-list", "barrier", "list-entries", "read-long-locks")),
		keys:        []keyKind{epochKey, countersKey},
		arguments:   typed(readLongLocksArguments),
		parseResult: parseLongLockPage,
	},
	protocol.OpCopyLongLocks: {
		script:      newScript(voteLua, longLocksLua, include("readers", "barrier", "copy-long-locks")),
		keys:        []keyKind{longLockKeys, epochKey},
		arguments:   typed(copyLongLocksArguments),
		parseResult: parseYesOrNo,
	},
	protocol.OpCopyPlaceholders: {
		script:      newScript(placeholdersLua, include("eviction-count", "evictions", "readers", "copy-placeholders")),
		keys:        []keyKind{longLockKeys, epochKey},
		arguments:   typed(copyPlaceholdersArguments),
		parseResult: parseYesOrNo,
	},
	protocol.OpFindTombstone: {
		script:           newScript(include("clock", "long-lock-list", "find-tombstones")),
		keys:             []keyKind{lockKeys},
		argumentsPerLock: valueArgument,
		parseResult:      parseTombstone,
	},
	protocol.OpReadEvictionPolicy: {infoSection: "memory"},
	protocol.OpReadEvictionCount:  {infoSection: "stats"},
	protocol.OpReadReplication:    {infoSection: "replication"},
}

// ScriptOf returns the source and the SHA-1 hash of the script that performs an operation in the default namespace,
// with the restart guard.
func ScriptOf(op protocol.Op) (source, hash string) {
	return ScriptWith(op, &protocol.Rules{Guard: true})
}

// ScriptWith is like [ScriptOf], for a client with the given rules.
func ScriptWith(op protocol.Op, rules *protocol.Rules) (source, hash string) {
	script := operations[op].script[variantFor(rules)]()
	return script.source, script.hash
}

// operationOfScript returns the operation and the variant of the script that has this hash or this source.
func operationOfScript(hashOrSource string) (op protocol.Op, v variant, found bool) {
	for v := range variantCount {
		for i := range operations {
			row := &operations[i]
			if row.infoSection != "" {
				continue
			}
			if script := row.script[v](); script.hash == hashOrSource || script.source == hashOrSource {
				return protocol.Op(i), v, true
			}
		}
	}
	return 0, 0, false
}

// IsInfo reports whether an operation is a plain INFO command, whose result is text and no vote.
func IsInfo(op protocol.Op) bool { return operations[op].infoSection != "" }

// TakesSeveralLocks reports whether the script of an operation takes a list of locks, and returns
// a list with one result for each.
func TakesSeveralLocks(op protocol.Op) bool { return operations[op].argumentsPerLock != nil }

// CanShareCommand reports whether two requests may be sent in one command. A command has some arguments
// only once for all its locks, such as the TTL, so the requests must agree in those.
func CanShareCommand(a, b *protocol.Request) bool {
	switch {
	case a.Op != b.Op || !TakesSeveralLocks(a.Op):
		return false
	case protocol.IsRelease(a.Op), a.Placeholder && b.Placeholder:
		return true
	}
	return a.TTL == b.TTL && a.Standing == b.Standing && a.Slots == b.Slots && a.Check == b.Check && a.Placeholder == b.Placeholder
}

// IsUnrepeatable reports whether running the request again would give a different result. That is so if
// the result reports a change such as a deleted key, which a second run would find already made.
func IsUnrepeatable(op protocol.Op, result Result) bool {
	unrepeatable := operations[op].nonIdempotentResult
	return unrepeatable != 0 && result.Err == nil && includesNumber(op, result, unrepeatable)
}
