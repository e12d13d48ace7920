package node

// operation is how the command of an Op is written, and how the answer reads.
type operation struct {
	name string // for errors
	script
	// infoSection is set instead of a script for an operation that is a plain INFO, which
	// some servers do not allow in scripts.
	infoSection string
	// keys and args are the KEYS and ARGV of the script. In a batch every lock has the
	// first of the keys, and after the args a set of each.
	keys, args, each []*word
	// read is not asked if the node does not vote: see noVote.
	read func(req *Request, said any) (reply Reply, ok bool)
	// once is the answer of a request that did what a repetition does not do again.
	once int64
}

// operations has a row for each Op. A new one is a row and its script; creates and releases
// say whether it sets or deletes the value of a lock.
var operations = [...]operation{
	Acquire: {name: "acquire", script: newScript(guardLua + rareLua + lua("yields", "acquire")), read: readGrant,
		keys: []*word{keyLock, keysGuard}, args: []*word{argTTL, argFencing, argGuard, argNodes, argEviction, argStanding}, each: []*word{argValue, argCounter, argToken}},
	AcquireAll: {name: "acquire of all", script: newScript(guardLua + rareLua + lua("yields", "acquireall")), read: readGrantOfAll,
		keys: []*word{keysOfAll, keysGuard}, args: []*word{argTTL, argFencing, argGuard, argNodes, argEviction, argToken, argStanding, argValuesOfAll, argCountersOfAll}},
	Extend: {name: "extend", script: newScript(guardLua + lua("ttls", "double", "readers", "extend")), read: readExtend, once: 2,
		keys: []*word{keyLock, keysGuard}, args: []*word{argTTL, argFencing, argGuard, argNodes, argLag, argEviction}, each: []*word{argValue, argCounter, argToken, argRepair}},
	Release: {name: "release", script: newScript(rareLua + lua("release")), read: readDone, once: 1, keys: []*word{keyLock}, each: []*word{argValue, argOld}},
	Resume: {name: "resume", script: newScript(guardLua + queueLua + lua("ttls", "resume")), read: readGrant,
		keys: []*word{keyLock, keysGuard}, args: []*word{argValue, argTTL, argGuard, argNodes, argFencingCounter, argToken, argOld, argEviction}},
	Fence: {name: "fence", script: newScript(lua("kept", "double", "readers", "fence")), read: readDone,
		keys: []*word{keyLock, keyCounters, keyEpoch}, args: []*word{argValue, argCounter, argToken, argLag}},
	Inspect: {name: "inspect", script: newScript(lua("readers", "inspect")), read: readInspect, keys: []*word{keyLock}},
	Force:   {name: "force", script: newScript(queueLua + lua("force")), read: readDone, once: 1, keys: []*word{keyLock}},
	Enter: {name: "enter", script: newScript(queueLua + lua("enter")), read: readEnter,
		keys: []*word{keyLock, keyQueue}, args: []*word{argWaiter, argToken, argLive}},
	Leave: {name: "leave", script: newScript(queueLua + lua("leave")), read: readDone,
		keys: []*word{keyLock, keyQueue}, args: []*word{argWaiter, argHeld}},
	Pass: {name: "pass", script: newScript(guardLua + queueLua + lua("pass")), read: readDone, once: 1,
		keys: []*word{keyLock, keyQueue, keysGuard}, args: []*word{argValue, argNext, argGuard, argNodes, argFencingCounter, argToken, argEviction, argSuffix, argSlots}},
	Slots: {name: "look at permits", script: newScript(queueLua + lua("vacancies", "slots")), read: readSlots,
		keys: []*word{keyLock, keyQueue}, args: []*word{argWaiter, argToken, argLive, argSlots, argFirstSlot}},
	LeaveSlots: {name: "leave of permits", script: newScript(queueLua + lua("vacancies", "leaveslots")), read: readDone,
		keys: []*word{keyLock, keyQueue}, args: []*word{argWaiter, argSlots}},
	Poll: {name: "poll", script: newScript(guardLua + queueLua + lua("vacancies", "poll")), read: readPoll,
		keys: []*word{keyLock, keyQueue, keysGuard}, args: []*word{argValue, argSlots, argGuard, argNodes, argEviction, argFencingCounter, argWake, argFirstSlot, argPlaces}},
	Echo: {name: "echo", script: newScript(lua("echo")), read: readDone, keys: []*word{keyEpoch}, args: []*word{argOther, argNext}},
	Mark: {name: "mark", script: newScript(lua("kept", "evictions", "ttls", "mark")), read: readMark, keys: []*word{keyEpoch, keyCounters}},
	Settle: {name: "settle", script: newScript(lua("ttls", "settle")), read: readDone,
		keys: []*word{keyEpoch, keyCounters}, args: []*word{argToken, argSurveyed, argLive, argClock, argTTL, argQuarantine, argLag, argNext, argEviction}},
	Survey: {name: "survey", script: newScript(lua("survey")), read: readSurvey,
		keys: []*word{keyEpoch, keyCounters}, args: []*word{argPattern, argNodes, argCursor}},
	Vouch: {name: "vouch", script: newScript(lua("kept", "evictions", "recordevictions", "identify", "vouch")), read: readDone, once: 1,
		keys: []*word{keyEpoch, keyIdentity}, args: []*word{argMaxTTL, argNodes, argIdentity, argToken, argLatest, argLag, argEviction}},
	SetMaxTTL: {name: "change of MaxTTL", script: newScript(lua("ttls", "setmaxttl")), read: readOldMaxTTL,
		keys: []*word{keyEpoch, keyCounters}, args: []*word{argTTL, argNodes, argEviction}},
	Expire: {name: "expire", script: newScript(queueLua + lua("expire")), read: readDone, once: 1,
		keys: []*word{keyLock}, args: []*word{argValue, argNext, argLive}},
	Scan:  {name: "scan", script: newScript(lua("readers", "scan")), read: readScan, keys: []*word{keyEpoch}, args: []*word{argPattern, argCursor}},
	watch: {name: "watch", script: newScript(lua("evictions", "ttls", "watch")), read: readEpoch, keys: []*word{keyEpoch}, args: []*word{argKnown, argEviction}},
	admit: {name: "admit", script: newScript(guardLua + lua("recordevictions", "ttls", "identify", "admit")), read: readEpoch,
		keys: []*word{keyEpoch, keyIdentity, keyCounters}, args: []*word{argGuard, argNodes, argQuarantine, argKnown, argLag, argClock, argEviction, argTTL}},
	readPolicy:    {name: "read of the eviction policy", infoSection: "memory"},
	readEvictions: {name: "read of the eviction counter", infoSection: "stats"},
}

// String names the operation for errors.
func (o Op) String() string { return operations[o].name }

// batched reports whether the script of the operation takes several requests, and answers
// with a list.
func (o Op) batched() bool { return operations[o].each != nil }

// releases reports whether the operation deletes the value, and must be repeated until
// that is certain.
func (o Op) releases() bool { return o == Release || o == Pass || o == Expire }

// doneOnce reports whether the answer to a repetition would not be the right one.
func doneOnce(op Op, res Result) bool {
	once := operations[op].once
	return once != 0 && res.Err == nil && res.Value == once
}
