package wire

import "github.com/quorumlock/redlock/internal/protocol"

// This file has the argument functions of extend.lua, which serves both OpExtend and OpExtendMany.

func extendArguments(c *argumentCodec, req *protocol.Request) {
	c.valuesOnly = req.Op == protocol.OpExtendMany && !req.Repair
	c.sharedTTLArgument(req)
	c.fencingFlagArgument()
	c.restartGuardArguments()
	c.failoverLagArgument()
	c.evictionStateArgument()
	c.extendPurposeArgument(req)
	c.boolArgument(&c.valuesOnly)
}

func extendArgumentsPerLock(c *argumentCodec, req *protocol.Request) {
	c.preparedValue(&req.Value)
	if c.ttlPerLock {
		c.preparedTTL(&req.TTL)
	}
	if !c.valuesOnly {
		c.tokenCounterArgument()
		c.preparedToken(&req.Token)
		c.boolArgument(&req.Repair)
	}
}

// extendManyArguments only encodes. Its commands are decoded as those of OpExtend.
func extendManyArguments(c *argumentCodec, req *protocol.Request) {
	extendArguments(c, req)
	all := c.prepared.All
	for i, value := range all.Values {
		c.write(value)
		if c.ttlPerLock {
			c.write(all.TTLMillis[i])
		}
		if !c.valuesOnly {
			c.write(all.Counters[i])
			c.write(all.Tokens[i])
			c.boolArgument(&req.Repair)
		}
	}
}

// sharedTTLArgument writes or reads the TTL of all locks in the command, which is empty if each has its own. Placeholders
// always have their own, because each has a different time left.
func (c *argumentCodec) sharedTTLArgument(req *protocol.Request) {
	if c.decoding {
		word := c.read()
		c.ttlPerLock = word == ""
		req.TTL = wordToDuration(word)
		return
	}
	c.ttlPerLock = req.Placeholder || c.prepared.All != nil && c.prepared.All.TTLMillis != nil
	c.writeIf(!c.ttlPerLock, c.prepared.TTLMillis)
}

// extendPurposeArgument writes or reads the fields Check and Placeholder. They exclude each other and share an argument,
// because each further one would slow down every renewal.
func (c *argumentCodec) extendPurposeArgument(extend *protocol.Request) {
	const check, placeholder = "1", "placeholder"
	switch {
	case c.decoding:
		word := c.read()
		extend.Check = word == check
		extend.Placeholder = word == placeholder
	case extend.Placeholder:
		c.write(placeholder)
	default:
		c.writeIf(extend.Check, check)
	}
}
